package releases

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/cespare/xxhash/v2"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/guard"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/cluster/release"
	"tiercel/cluster/replication"
	"tiercel/messages"
)

// checkFile rejects a file that must not become a plain file of a tier, and adds up what the others need.
func (c *State) checkFile(
	e core.Entry, a *activation, f *messages.ListedFile, want model.Tier, pause func() bool,
) *messages.CommandResult {
	m := a.Request
	path := cmp.Or(a.Request.From, a.Request.Directory) + f.Path
	publishes := m.Action == messages.ChangeRelease_PUBLISH
	inherited := c.inherited(a, f)
	switch {
	// The files of an existing release have passed these checks when it was published.
	case !publishes:
	case f.Row.Version > a.Began:
		return sourceChanged(a)
	case a.Release.Files == model.MaxReleaseFiles:
		return tooLarge(sourceOf(a), model.MaxReleaseFiles)
	case inherited: // it keeps its tier, and the client may lack the right to know its path
		path = "a file that the commit keeps"
	case len(storeOf(a))+len(f.Path) > model.MaxStoredPathBytes:
		return refusal.New("long_path", "path", path)
	// The file's plain path would be the address of a staging area.
	case model.StagingOf(m.Directory+f.Path) != "":
		return refusal.New("bad_path")
	case f.Row.NeedsCustomerKey():
		return refusal.New("customer_key", "path", path)
	// A higher tier number is less durable. An empty file has no content to lose.
	// A restored release keeps the tiers that its files had in the backup.
	case f.Row.Tier > uint32(want) && f.Row.SizeBytes > 0 && m.Restored == nil:
		return refusal.New(model.ReasonStagedTier, "path", path, "tier", refusal.Decimal(uint64(f.Row.Tier)),
			"directory", m.Directory, "needs_tier", refusal.Decimal(uint64(want)))
	}
	if publishes { // no guard can reject the later passes
		plain := namespace.CopyArrival(guard.Publish, m.Tenant, m.Directory+f.Path, f.Row)
		if _, refused := c.AdmitFile(e, plain); refused != nil {
			return refused
		}
	}
	// Without a faulty volume all content is readable, so no manifest is read. A scan that had paused ends, too.
	if !c.AnyVolumeFaulty() {
		a.Chunk = 0
	} else if c.anyExtent(a, f, c.ExtentUnreadable, pause) {
		return refusal.New("file_unreadable", "path", path)
	}
	// anyExtent has paused. The file is visited again, and must be added to the totals only once.
	if a.Chunk > 0 {
		return nil
	}
	// The catalog cannot read content. The sender computes the missing hashes, records them with HASH, and tries again.
	if len(f.Row.SHA256()) == 0 {
		return refusal.New(model.ReasonUnhashed, "directory", cmp.Or(m.From, m.Directory))
	}
	if refused := c.checkFileBinding(a, f); refused != nil {
		return refused
	}
	if c.ownActivation(a) && m.Restored == nil && !m.ByMirror && mayHaveContentOf(c.fileIn(a, m.Directory, f), f.Row) {
		return refusal.New(model.ReasonUnhashed, "directory", m.Directory)
	}
	f = c.withPlainTags(a, f)
	// Reserve quota for the plain file. PlanPath is false if a link keeps a newer change of that path instead.
	if p := c.planFile(a, f); !m.Inactive && c.Linker.PlanPath(a, &p) {
		AddNeeded(a, c.ChargeToWrite(m.Tenant, m.Directory, p))
	}
	if a.Arrived != nil {
		release.AddFile(a.Arrived, f)
	}
	if publishes {
		release.AddFile(a.Release, f)
		a.Uncopied += versionHash(f)
		AddNeeded(a, quota.Usage{Bytes: quota.ChargeSharedMeta(f.Row.Meta), Files: 1})
	}
	// CLEAR will remove the staged file. That frees a row, or adds a delete marker if its directory has versioning.
	if m.From != "" && !inherited {
		a.NeededFiles += c.RowsToRemove(m.Tenant, path, f.Row)
	}
	return nil
}

// versionHash identifies one version of a file. CHECK adds it to ActivationRow.Uncopied and COPY subtracts it, so a
// remainder shows that the source has changed in between.
func versionHash(f *messages.ListedFile) uint64 {
	return table.Scramble(xxhash.Sum64String(f.Path) + f.Row.Version)
}

func sourceChanged(a *activation) *messages.CommandResult {
	return refusal.New("directory_changed", "directory", sourceOf(a))
}

// AddNeeded raises what an activation needs of the quota.
func AddNeeded(a *activation, more quota.Usage) {
	a.NeededBytes += more.Bytes
	a.NeededFiles += more.Files
}

// anyExtent reports whether an extent of a file is bad. If it pauses within a manifest, a.Chunk is positive.
func (c *State) anyExtent(
	a *activation, f *messages.ListedFile, bad func(*messages.Extent) bool, pause func() bool,
) bool {
	// A position in a manifest is valid only for the file at which the pass has paused.
	if f.Path != a.Cursor || f.Row.Manifest == 0 {
		a.Chunk = 0
	}
	if f.Row.Manifest == 0 {
		return slices.ContainsFunc(f.Row.Extents, bad)
	}
	for !slices.ContainsFunc(c.Chunk(f.Row.Manifest, a.Chunk), bad) {
		a.Chunk++
		if uint64(a.Chunk)*core.ManifestChunkExtents >= f.Row.ManifestExtents {
			a.Chunk = 0
		}
		if a.Chunk == 0 || pause() {
			return false
		}
	}
	return true
}

// unavailable reports whether an extent is unreadable, or only on disks that are down.
func (c *State) unavailable(x *messages.Extent) bool {
	v := c.VolumeByID[x.Volume].Row
	copies := replication.AvailabilityOf(v, c.ReadState)
	// copies.Lost is also true if only another range of the volume is lost. With such ranges, ExtentUnreadable decides
	// for this extent. Without them, it means that too few intact members are left.
	return copies.Stranded || (copies.Lost && len(v.Lost) == 0) || c.ExtentUnreadable(x)
}

// endCheck checks the totals of the pass CHECK. Arrived is set only for a release from a link: it has the totals of the
// files that are here, which must match the offered record.
func (c *State) endCheck(a *activation) *messages.CommandResult {
	m := a.Request
	a.Pass = messages.ActivationRow_SURVEY
	a.Chunk = 0
	if a.Arrived != nil && !release.Intact(a.Release, a.Arrived) {
		return sourceChanged(a)
	}
	if a.Arrived != nil {
		return c.CheckBindings(m.Tenant, a.Release)
	}
	if m.Action != messages.ChangeRelease_PUBLISH {
		return nil
	}
	if a.Release.Files == 0 && m.Commit {
		return refusal.New(model.ReasonEmptyRelease, "directory", m.Directory)
	}
	if a.Release.Files == 0 {
		return refusal.New(model.ReasonEmptyDirectory, "directory", sourceOf(a))
	}
	// The id covers the digest of all files, so it is known only now.
	a.Release.Id = release.ID(a.Release)
	unexpected := checkExpected(m, a.Release)
	notCurrent := c.checkCurrent(m)
	idTaken := c.CheckBindings(m.Tenant, a.Release)
	refused := cmp.Or(unexpected, notCurrent, idTaken)
	if refused != nil {
		return refused
	}
	a.NeededFiles += 2 // the record and the key row
	// The first release also adds the row of its directory.
	if !c.Exists(DirKey(m.Tenant, m.Directory)) {
		a.NeededFiles++
	}
	return nil
}

// checkExpected checks the conditions expect_files and expect_digest.
func checkExpected(m *messages.ChangeRelease, r *messages.Release) *messages.CommandResult {
	switch {
	case m.ExpectFiles != nil && *m.ExpectFiles != r.Files:
		return refusal.New(model.ReasonExpectFiles, "files", refusal.Decimal(r.Files), "expected",
			refusal.Decimal(*m.ExpectFiles))
	case m.ExpectDigest != "" && m.ExpectDigest != r.Digest:
		return refusal.New(model.ReasonExpectDigest)
	}
	return nil
}

// firstImport reports whether a client activates an upstream commit on the condition that no release is current. The
// plain files that it would replace may then be in no release.
func firstImport(a *activation) bool {
	m := a.Request
	return model.IsReleaseID(a.Release.Name) && !m.ByMirror && m.IfCurrent != nil && *m.IfCurrent == ""
}

// countFile accounts for a plain file that will be deleted.
func (c *State) countFile(e core.Entry, a *activation, f *messages.ListedFile) {
	// A growing mirrored release inherits this file, so it stays.
	if grows(a) && c.fileIn(a, baseOf(a), f) != nil {
		return
	}
	if c.inSource(a, f.Path) {
		return
	}
	if m, p := a.Request, c.planRemoval(a, f); !p.Stays && c.Linker.PlanPath(a, &p) {
		rows := c.RowsToRemove(m.Tenant, m.Directory+f.Path, f.Row)
		if (a.Kind == messages.ActivationRow_RECEIVED || m.Commit) && c.mayPause(e, a) {
			rows = max(rows, 0) // they are freed after the new ones were added
		}
		a.NeededFiles += rows
	}
}

// endCount checks the quota. From now on, CheckQuota keeps what the activation needs from other writes.
func (c *State) endCount(e core.Entry, a *activation) *messages.CommandResult {
	if a.Kind != messages.ActivationRow_RECEIVED && c.mayPause(e, a) {
		a.NeededFiles = max(a.NeededFiles, c.peakRows(a))
	}
	more := quota.Usage{Bytes: a.NeededBytes, Files: a.NeededFiles}
	if refused := c.CheckQuota(a.Request.Tenant, more); refused != nil {
		return refused
	}
	if a.Request.Action != messages.ChangeRelease_PUBLISH {
		return c.endChecks(e, a)
	}
	a.Pass = messages.ActivationRow_COPY
	return nil
}

// mayPause reports whether the changes of an activation may take several entries. It is called after the checks.
func (c *State) mayPause(e core.Entry, a *activation) bool {
	const changesPerCheck = 20 // a generous ratio of their work
	w := c.Work()
	return c.VersionAt(e.Index) != a.Began || changesPerCheck*w.Rows > table.BudgetRows ||
		changesPerCheck*w.Bytes > table.BudgetBytes
}

// peakRows returns how many rows an activation may add before PRUNE. It omits the delete markers of that pass.
func (c *State) peakRows(a *activation) int64 {
	// The record, the key row and the row of the directory.
	const records = 3
	if m := a.Request; m.From != "" && c.RuleFor(m.Tenant, m.From) != nil { // the source keeps versions and markers
		return 3*int64(a.Release.Files) + records
	}
	return int64(a.Release.Files) + records
}

// compareFile rejects a repeated publish unless the release has the content of a file.
func (c *State) compareFile(a *activation, f *messages.ListedFile, pause func() bool) *messages.CommandResult {
	m := a.Request
	stored := &messages.ListedFile{Path: f.Path, Row: c.fileIn(a, release.FilesDir(m.Directory, a.Repeats), f)}
	switch {
	// Size and CRC are equal, which proves nothing, so the sender must add the hash. No node can compute that of a file
	// with a customer's key, so the next case rejects it.
	case !messages.Differ(stored.Row, f.Row) && len(f.Row.SHA256()) == 0 && !f.Row.NeedsCustomerKey():
		return refusal.New(model.ReasonUnhashed, "directory", sourceOf(a))
	case messages.Differ(stored.Row, f.Row) || !bytes.Equal(stored.Row.SHA256(), f.Row.SHA256()):
		return refusal.New(model.ReasonReleaseExists, "release", m.Name)
	// The repeat discards no content: it has no staged files, or this one shares the release's records.
	case m.From == "" || sameRecords(stored.Row, f.Row):
		a.Chunk = 0
	case c.anyExtent(a, stored, c.unavailable, pause): // the staged file may be the only good copy
		return refusal.New("release_unreadable", "release", m.Name)
	}
	if a.Chunk == 0 {
		a.Release.Files++
	}
	return nil
}

// endCompare accepts a repeat whose source has all files of the release, or was consumed by it.
func (c *State) endCompare(e core.Entry, a *activation) *messages.CommandResult {
	m := a.Request
	found := a.Release
	known := c.NamedRelease(m.Tenant, m.Directory, m.Name)
	// The earlier publish has emptied the source. Staged, a hash of the source's path, shows that it was the same one.
	consumed := found.Files == 0 && m.From != "" && known.Staged == found.Staged
	if !consumed && found.Files != known.Files {
		return refusal.New(model.ReasonReleaseExists, "release", m.Name)
	}
	if refused := checkExpected(m, known); refused != nil {
		return refused
	}
	if consumed || m.From == "" {
		return &messages.CommandResult{Version: e.Index, Release: known}
	}
	known.Staged = found.Staged // so that a retry of this command succeeds, too
	release.SetEditor(known, m.Undeletable)
	c.StoreRecord(e, m.Tenant, known)
	c.Linker.NoteEditedRecord(e, m.Tenant, known)
	a.Pass = messages.ActivationRow_CLEAR
	a.Chunk = 0
	return nil
}
