package releases

import (
	"cmp"
	"slices"
	"strconv"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/storage"
	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/cluster/release"
	"tiercel/cluster/replication"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// publish makes a release of staged files, or of a directory's present content. It does all or nothing.
func (c *State) publish(e core.Entry, m *messages.ChangeRelease) *messages.CommandResult {
	tenant, dir := m.Tenant, m.Directory
	source, refused := c.ContentOf(tenant, cmp.Or(m.From, dir), model.MaxReleaseFiles)
	if refused != nil {
		return refused
	}
	r := release.Describe(dir, m.Name, source.Files)
	if m.From != "" {
		r.Staged = release.Hash(m.From)
	}
	missing := c.checkStaged(tenant, source)
	if known := c.FindRelease(tenant, dir, m.Name); known != nil {
		return c.publishAgain(e, m, known, r, source, missing)
	}
	refused = cmp.Or(missing, checkCount(m, r), c.checkCurrent(m), c.checkPublished(tenant, r, source))
	if refused != nil {
		return refused
	}
	change, refused := c.PlanContent(tenant, dir, source.Files)
	if refused != nil {
		return refused
	}
	more := quota.Usage{Bytes: change.Bytes, Files: change.Rows + c.rowsToPublish(m, r, source)}
	for _, f := range source.Files {
		more.Bytes += quota.ChargeSharedMeta(f.Row.Meta)
	}
	if refused := c.CheckQuota(tenant, more); refused != nil {
		return refused
	}
	r.Keep, r.CreatedUnixMs, r.Order = m.Keep, e.Cmd.ProposedUnixMs, 1
	if all := c.Releases(tenant, dir); len(all) > 0 {
		r.Order = all[0].Order + 1
	}
	c.DropReleaseFiles(tenant, r) // of a deleted release with the same id
	stored := release.FilesDir(dir, r.Id)
	for _, f := range change.Files {
		row := f.Row
		if f.Unchanged {
			row = f.Plain
		}
		if c.ShareCharge(e, tenant, row) && f.Unchanged {
			c.SetRow(namespace.FileKey(tenant, dir+f.Path), row)
		}
		c.AddVersion(e, tenant, stored+f.Path, nil, c.SharedCopy(e, row))
	}
	c.ReplaceContent(e, tenant, change)
	if m.From != "" {
		c.removeStaged(e, tenant, source)
	}
	c.StoreRecord(e, tenant, r)
	c.SetCurrent(e, tenant, dir, r.Name)
	c.NoteRemoval(e, tenant)
	r.Current = true
	return &messages.CommandResult{Version: e.Index, Created: true, Release: r}
}

// publishAgain answers a command for a name that exists. r describes the files that the command has found, and missing
// is the result of checkStaged.
func (c *State) publishAgain(
	e core.Entry, m *messages.ChangeRelease, known, r *messages.Release, source Content,
	missing *messages.CommandResult,
) *messages.CommandResult {
	consumed := missing != nil && m.From != "" && known.Staged == r.Staged
	if !consumed && (missing != nil || known.Digest != r.Digest || c.mayDiffer(m.Tenant, known, source)) {
		return refusal.New(model.ReasonReleaseExists, "release", m.Name)
	}
	if refused := checkCount(m, known); refused != nil {
		return refused
	}
	if !consumed && m.From != "" {
		if c.releaseUnreadable(m.Tenant, known) { // the staged files may be the only good copy
			return refusal.New("release_unreadable", "release", m.Name)
		}
		c.removeStaged(e, m.Tenant, source)
		known.Staged = r.Staged // so that a retry of this command succeeds, too
		c.StoreRecord(e, m.Tenant, known)
	}
	return &messages.CommandResult{Version: e.Index, Release: known}
}

// mayDiffer reports whether files that have the digest of a release may still have other content.
func (c *State) mayDiffer(tenant string, r *messages.Release, source Content) bool {
	stored, _ := c.ContentOf(tenant, release.FilesDir(r.Directory, r.Id), model.MaxReleaseFiles)
	return !slices.EqualFunc(stored.Files, source.Files, func(a, b *messages.ListedFile) bool {
		return !release.MayDiffer(a.Row, b.Row)
	})
}

// releaseUnreadable reports whether some content of a release is lost, or only on workers that are down.
func (c *State) releaseUnreadable(tenant string, r *messages.Release) bool {
	state := func(node string) messages.WorkerState { return c.WorkerByNode[node].GetState() }
	stored, _ := c.ContentOf(tenant, release.FilesDir(r.Directory, r.Id), model.MaxReleaseFiles)
	return slices.ContainsFunc(stored.Files, func(f *messages.ListedFile) bool {
		return slices.ContainsFunc(c.Extents(f.Row), func(x *messages.Extent) bool {
			v := c.VolumeByID[x.Volume].Row
			copies := replication.AvailabilityOf(v, state)
			return copies.Stranded || copies.Lost && len(v.Lost) == 0 || storage.ExtentState(v, x) != storage.ExtentOK
		})
	})
}

func checkCount(m *messages.ChangeRelease, r *messages.Release) *messages.CommandResult {
	if m.ExpectFiles == nil || *m.ExpectFiles == r.Files {
		return nil
	}
	return refusal.New(model.ReasonExpectFiles, "files", refusal.Decimal(r.Files), "expected",
		refusal.Decimal(*m.ExpectFiles))
}

// checkPublished refuses a release for which the directory has no room, or with a file that is less durable than the
// tier of its path.
func (c *State) checkPublished(tenant string, r *messages.Release, source Content) *messages.CommandResult {
	releases := 0
	c.Ascend(namespace.FileKey(tenant, release.NamePath(r.Directory, "")), func(_, _ string) bool {
		releases++
		return true
	})
	if releases >= model.MaxReleases {
		return refusal.New(model.ReasonReleasesFull, "releases", strconv.Itoa(model.MaxReleases))
	}
	tiers, room := tier.NewTable(c.ClusterRow.Tiers), model.MaxStoredPathBytes-len(release.FilesDir(r.Directory, r.Id))
	for _, f := range source.Files {
		if len(f.Path) > room {
			return refusal.New("long_path", "path", source.dir+f.Path)
		}
		if model.StagingOf(r.Directory+f.Path) != "" {
			return refusal.New("bad_path")
		}
		if want := tiers.For(r.Directory + f.Path); f.Row.Tier > uint32(want) && f.Row.SizeBytes > 0 {
			return refusal.New(model.ReasonStagedTier, "path", source.dir+f.Path, "tier",
				refusal.Decimal(uint64(f.Row.Tier)),
				"directory", r.Directory, "needs_tier", refusal.Decimal(uint64(want)))
		}
	}
	return nil
}

// rowsToPublish returns how many file rows publishing adds outside of the directory's content.
func (c *State) rowsToPublish(m *messages.ChangeRelease, r *messages.Release, source Content) int64 {
	rows := int64(r.Files) + 2 // the record and the id row
	if !c.Exists(namespace.FileKey(m.Tenant, release.CurrentPath(r.Directory))) {
		rows++
	}
	if m.From == "" {
		return rows
	}
	for _, f := range slices.Concat(source.Files, source.Markers) {
		rows += c.RowsToRemove(m.Tenant, source.dir+f.Path, f.Row)
	}
	return rows
}
