package catalog

import (
	"cmp"
	"slices"
	"strconv"

	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/cluster/release"
	"tiercel/cluster/replication"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// publish makes a release of staged files, or of a directory's present content. It does all or nothing.
func (c *Catalog) publish(e entry, m *messages.ChangeRelease) *messages.CommandResult {
	tenant, dir := m.Tenant, m.Directory
	source, refused := c.contentOf(tenant, cmp.Or(m.From, dir), model.MaxReleaseFiles)
	if refused != nil {
		return refused
	}
	r := release.Describe(dir, m.Name, source.files)
	if m.From != "" {
		r.Staged = release.Hash(m.From)
	}
	missing := c.checkStaged(tenant, source)
	if known := c.findRelease(tenant, dir, m.Name); known != nil {
		return c.publishAgain(e, m, known, r, source, missing)
	}
	refused = cmp.Or(missing, checkCount(m, r), c.checkCurrent(m), c.checkPublished(tenant, r, source))
	if refused != nil {
		return refused
	}
	change, refused := c.planContent(tenant, dir, source.files)
	if refused != nil {
		return refused
	}
	more := quota.Usage{Bytes: change.bytes, Files: change.rows + c.rowsToPublish(m, r, source)}
	for _, f := range source.files {
		more.Bytes += quota.ChargeSharedMeta(f.Row.Meta)
	}
	if refused := c.checkQuota(tenant, more); refused != nil {
		return refused
	}
	r.Keep, r.CreatedUnixMs, r.Order = m.Keep, e.cmd.ProposedUnixMs, 1
	if all := c.Releases(tenant, dir); len(all) > 0 {
		r.Order = all[0].Order + 1
	}
	c.dropReleaseFiles(tenant, r) // of a deleted release with the same id
	stored := release.FilesDir(dir, r.Id)
	for _, f := range change.files {
		row := f.row
		if f.unchanged {
			row = f.plain
		}
		if c.shareCharge(e, tenant, row) && f.unchanged {
			c.setRow(fileKey(tenant, dir+f.path), row)
		}
		c.addVersion(e, tenant, stored+f.path, nil, c.sharedCopy(e, row))
	}
	c.replaceContent(e, tenant, change)
	if m.From != "" {
		c.removeStaged(e, tenant, source)
	}
	c.storeRecord(e, tenant, r)
	c.setCurrent(e, tenant, dir, r.Name)
	c.noteRemoval(e, tenant)
	r.Current = true
	return &messages.CommandResult{Version: e.index, Created: true, Release: r}
}

// publishAgain answers a command for a name that exists. r describes the files that the command has found, and missing
// is the result of checkStaged.
func (c *Catalog) publishAgain(
	e entry, m *messages.ChangeRelease, known, r *messages.Release, source content, missing *messages.CommandResult,
) *messages.CommandResult {
	consumed := missing != nil && m.From != "" && known.Staged == r.Staged
	if !consumed && (missing != nil || known.Digest != r.Digest || c.mayDiffer(m.Tenant, known, source)) {
		return refuse(model.ReasonReleaseExists, "release", m.Name)
	}
	if refused := checkCount(m, known); refused != nil {
		return refused
	}
	if !consumed && m.From != "" {
		if c.releaseUnreadable(m.Tenant, known) { // the staged files may be the only good copy
			return refuse("release_unreadable", "release", m.Name)
		}
		c.removeStaged(e, m.Tenant, source)
		known.Staged = r.Staged // so that a retry of this command succeeds, too
		c.storeRecord(e, m.Tenant, known)
	}
	return &messages.CommandResult{Version: e.index, Release: known}
}

// mayDiffer reports whether files that have the digest of a release may still have other content.
func (c *Catalog) mayDiffer(tenant string, r *messages.Release, source content) bool {
	stored, _ := c.contentOf(tenant, release.FilesDir(r.Directory, r.Id), model.MaxReleaseFiles)
	return !slices.EqualFunc(stored.files, source.files, func(a, b *messages.ListedFile) bool {
		return !release.MayDiffer(a.Row, b.Row)
	})
}

// releaseUnreadable reports whether some content of a release is lost, or only on workers that are down.
func (c *Catalog) releaseUnreadable(tenant string, r *messages.Release) bool {
	state := func(node string) messages.WorkerState { return c.workers[node].GetState() }
	stored, _ := c.contentOf(tenant, release.FilesDir(r.Directory, r.Id), model.MaxReleaseFiles)
	return slices.ContainsFunc(stored.files, func(f *messages.ListedFile) bool {
		return slices.ContainsFunc(c.Extents(f.Row), func(x *messages.Extent) bool {
			v := c.volumes[x.Volume].row
			copies := replication.AvailabilityOf(v, state)
			return copies.Stranded || copies.Lost && len(v.Lost) == 0 || ExtentState(v, x) != ExtentOK
		})
	})
}

func checkCount(m *messages.ChangeRelease, r *messages.Release) *messages.CommandResult {
	if m.ExpectFiles == nil || *m.ExpectFiles == r.Files {
		return nil
	}
	return refuse(model.ReasonExpectFiles, "files", decimal(r.Files), "expected", decimal(*m.ExpectFiles))
}

// checkPublished refuses a release for which the directory has no room, or with a file that is less durable than the
// tier of its path.
func (c *Catalog) checkPublished(tenant string, r *messages.Release, source content) *messages.CommandResult {
	releases := 0
	c.ascend(fileKey(tenant, release.NamePath(r.Directory, "")), func(_, _ string) bool {
		releases++
		return true
	})
	if releases >= model.MaxReleases {
		return refuse(model.ReasonReleasesFull, "releases", strconv.Itoa(model.MaxReleases))
	}
	tiers, room := tier.NewTable(c.cluster.Tiers), model.MaxStoredPathBytes-len(release.FilesDir(r.Directory, r.Id))
	for _, f := range source.files {
		if len(f.Path) > room {
			return refuse("long_path", "path", source.dir+f.Path)
		}
		if want := tiers.For(r.Directory + f.Path); f.Row.Tier > uint32(want) && f.Row.SizeBytes > 0 {
			return refuse(model.ReasonStagedTier, "path", source.dir+f.Path, "tier", decimal(uint64(f.Row.Tier)),
				"directory", r.Directory, "needs_tier", decimal(uint64(want)))
		}
	}
	return nil
}

// rowsToPublish returns how many file rows publishing adds outside of the directory's content.
func (c *Catalog) rowsToPublish(m *messages.ChangeRelease, r *messages.Release, source content) int64 {
	rows := int64(r.Files) + 2 // the record and the id row
	if !c.exists(fileKey(m.Tenant, release.CurrentPath(r.Directory))) {
		rows++
	}
	if m.From == "" {
		return rows
	}
	for _, f := range slices.Concat(source.files, source.markers) {
		rows += c.rowsToRemove(m.Tenant, source.dir+f.Path, f.Row)
	}
	if release.StagingDir(m.From) == m.From {
		rows--
	}
	return rows
}
