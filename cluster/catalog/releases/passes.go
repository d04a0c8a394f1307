package releases

import (
	"cmp"
	"fmt"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/guard"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/cluster/release"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// This file has the order of the passes, and their changes. checks.go has the passes that only read.
//
//	publish, commit   CHECK  COUNT  COPY  CLEAR  WRITE  PRUNE
//	publish inactive  CHECK         COPY  CLEAR
//	publish in place  CHECK         COPY
//	activate          CHECK  COUNT               WRITE  PRUNE
//	repeat            COMPARE             CLEAR
//	received          CHECK  COUNT               WRITE  PRUNE
//	found by a walk                              WRITE  PRUNE
//
// A link adds SURVEY, RESCUE and FORGET. In a publish in place, it also uses COUNT to search for evicted files, and
// WRITE and PRUNE to stamp the files. An inactive release needs WRITE for the same reason.
//
// Only a staging area is sealed. If CHECK and COPY find the same versions, the source had exactly these files between
// the two. Otherwise the activation fails. From CLEAR on it cannot fail.

// Pass visits the files of a directory, or none if Dir is empty. Visit returns nil or a refusal. If it leaves
// ActivationRow.chunk positive, the next entry visits the file again.
type Pass struct {
	Dir   string
	Keys  string // if not empty, it visits the keys with this prefix instead, as files without a row
	Visit func(*messages.ListedFile) *messages.CommandResult
}

func (c *State) pageOf(a *activation, p Pass, deleted release.Deletions) (files []*messages.ListedFile, next string) {
	switch {
	case p.Dir == "":
		return nil, ""
	case a.Base != "" && (a.Pass == messages.ActivationRow_CHECK || a.Pass == messages.ActivationRow_COPY):
		return c.commitPage(a, deleted)
	case p.Keys == "":
		return c.Page(a.Request.Tenant, p.Dir, a.Cursor)
	}
	end, _ := table.Successor(p.Keys)
	c.AscendRange(p.Keys+a.Cursor, end, func(key, _ string) bool {
		files = []*messages.ListedFile{{Path: key[len(p.Keys):]}}
		next = key[len(p.Keys):] + "\x00"
		return false
	})
	return files, next
}

// InPlace reports whether an activation takes the plain files as they are.
func InPlace(a *activation) bool {
	return a.Kind == messages.ActivationRow_FOUND || sourceOf(a) == a.Request.Directory
}

// skipsPass reports whether an activation has nothing to do in its pass.
func skipsPass(a *activation) bool {
	// A received release without a stamp is only stored, and leaves the plain files as they are.
	recordOnly := a.Kind == messages.ActivationRow_RECEIVED && a.Stamp == nil
	switch a.Pass {
	case messages.ActivationRow_COUNT:
		return recordOnly || a.Request.Inactive || (InPlace(a) && a.Kind != messages.ActivationRow_LINKED)
	case messages.ActivationRow_WRITE:
		return recordOnly || (a.Request.Inactive && a.Kind == messages.ActivationRow_UNLINKED)
	case messages.ActivationRow_PRUNE:
		return a.Request.Inactive || (a.Kind != messages.ActivationRow_UNLINKED && a.Stamp == nil)
	}
	return false
}

func (c *State) passOf(e core.Entry, a *activation, deleted release.Deletions, pause func() bool) Pass {
	over := func(dir string, visit func(core.Entry, *activation, *messages.ListedFile)) Pass {
		return Pass{Dir: dir, Visit: func(f *messages.ListedFile) *messages.CommandResult {
			visit(e, a, f)
			return nil
		}}
	}
	// This precedes skipsPass, because the files of a mirrored release get their bindings even if it is inactive.
	if a.Pass == messages.ActivationRow_WRITE && a.Release.Mirrored() {
		return over(storeOf(a), c.writeMirrored)
	}
	if skipsPass(a) {
		return Pass{}
	}
	switch a.Pass {
	case messages.ActivationRow_CHECK:
		tiers := tier.NewTable(c.ClusterRow.Tiers)
		return Pass{Dir: sourceOf(a), Visit: func(f *messages.ListedFile) *messages.CommandResult {
			if refused := c.checkFolders(a, f, deleted); refused != nil {
				return refused
			}
			return c.checkFile(e, a, f, tiers.For(a.Request.Directory+f.Path), pause)
		}}
	case messages.ActivationRow_COMPARE:
		return Pass{Dir: sourceOf(a), Visit: func(f *messages.ListedFile) *messages.CommandResult {
			return c.compareFile(a, f, pause)
		}}
	case messages.ActivationRow_COUNT:
		if !InPlace(a) {
			return Pass{Dir: a.Request.Directory, Visit: func(f *messages.ListedFile) *messages.CommandResult {
				// The import would replace or delete a plain file that may be in no release. Later writes stay in any
				// case.
				if firstImport(a) && f.Row.VersionID() <= a.Began {
					return refusal.New("import_over_files", "directory", a.Request.Directory)
				}
				if a.Request.Commit && !deleted.Cover(f.Path) {
					return c.checkPublished(a, f)
				}
				c.countFile(e, a, f)
				return nil
			}}
		}
	case messages.ActivationRow_COPY:
		return Pass{Dir: sourceOf(a), Visit: func(f *messages.ListedFile) *messages.CommandResult {
			return c.copyFile(e, a, f)
		}}
	case messages.ActivationRow_CLEAR:
		return over(a.Request.From, c.clearFile)
	case messages.ActivationRow_WRITE:
		return over(storeOf(a), c.writeFile)
	case messages.ActivationRow_PRUNE:
		return over(a.Request.Directory, c.pruneFile)
	}
	// SURVEY, RESCUE, FORGET, and the COUNT of a publish in place remain. Only a link has work in them.
	return c.Linker.LinkPass(e, a)
}

// begin prepares a new activation, whose release is the stored one of its name, or nil. It returns a result if no pass
// is needed.
func (c *State) begin(e core.Entry, a *activation, deleted release.Deletions) *messages.CommandResult {
	m := a.Request
	known := a.Release
	// An ACTIVATE of the current release skips if_current, so that its retry succeeds.
	if m.Action == messages.ChangeRelease_ACTIVATE {
		release.SetEditor(known, m.Undeletable)
		switch {
		case known.Deleted:
			return noRelease(m.Directory, m.Name)
		case known.Current:
			return c.checkRequestedRefs(a, known)
		}
		notCurrent := c.checkCurrent(m)
		badRefs := c.checkRequestedRefs(a, known)
		return cmp.Or(notCurrent, badRefs)
	}
	a.Release = &messages.Release{
		Directory: m.Directory, Name: m.Name, Keep: m.Keep, Message: m.Message, Author: m.Author, PushedTo: m.Branch,
		UpstreamFiles: m.UpstreamFiles,
		Parent:        cmp.Or(c.head(m), c.FindRelease(m.Tenant, m.Directory, model.LatestRelease)).GetId(),
	}
	// A restored release keeps its saved parent, which is a part of its id.
	if r := m.Restored; r != nil {
		a.Release.Parent = r.Parent
		a.Release.PushedTo = r.PushedTo
	}
	if m.From != "" {
		a.Release.Staged = release.Hash(m.From)
	}
	// A link may have stored files under a key that its peer has guessed.
	for a.Release.Key == "" || c.Has(namespace.FileKey(m.Tenant, storeOf(a))) {
		a.Release.Key = release.Hash(a.Release.Key, m.Directory, m.Name, c.ClusterRow.ClusterId,
			fmt.Sprint(c.ClusterRow.Generation, e.Index, e.Cmd.ProposedUnixMs))
	}
	ended := c.CheckStaging(m.Tenant, sourceOf(a))
	// The name is taken, so the command can succeed only as a repeat of the publish that took it.
	if known != nil && known.Id != m.Replaces {
		a.Pass = messages.ActivationRow_COMPARE
		a.Repeats = known.Key
		// ended is a refusal if the source is a staging area that is not open. Its files are then not compared.
		if ended != nil || m.Commit { // only the staging area identifies a commit
			return c.endCompare(e, a)
		}
		return nil
	}
	badName := c.checkName(m, known)
	badRefs := c.checkRequestedRefs(a, known)
	if refused := cmp.Or(badName, badRefs); refused != nil {
		return refused
	}
	if grows(a) {
		// A growing mirrored release inherits the files and the parent of the one that it replaces.
		a.Base = known.Key
		a.Release.Parent = known.Parent
	} else if current := c.head(m); m.ByMirror && current.Mirrored() {
		a.Release.Parent = current.Name // its id changes as it grows
	}
	if ended == nil && m.Commit {
		return c.beginCommit(a, deleted)
	}
	return ended
}

// endPass moves on to the next pass, or returns the result of the activation.
func (c *State) endPass(e core.Entry, a *activation) *messages.CommandResult {
	m := a.Request
	switch a.Pass {
	case messages.ActivationRow_CHECK:
		return c.endCheck(a)
	case messages.ActivationRow_COMPARE:
		return c.endCompare(e, a)
	case messages.ActivationRow_COUNT:
		return c.endCount(e, a)
	case messages.ActivationRow_COPY:
		// Uncopied is 0 only if COPY has found exactly the versions that CHECK did.
		if area := model.StagingOf(m.From); a.Uncopied != 0 || (area != "" && c.Staging(m.Tenant, area) == nil) {
			return sourceChanged(a)
		}
		return c.endChecks(e, a)
	case messages.ActivationRow_CLEAR:
		if !grows(a) {
			c.EndStaging(e, m.Tenant, m.From)
		}
		if a.Repeats != "" {
			return &messages.CommandResult{Version: e.Index, Release: c.NamedRelease(m.Tenant, m.Directory, m.Name)}
		}
		a.Pass = messages.ActivationRow_WRITE
	case messages.ActivationRow_FORGET:
		return c.finish(e, a)
	default:
		a.Pass++
	}
	return nil
}

// endChecks ends the passes that can fail.
func (c *State) endChecks(e core.Entry, a *activation) *messages.CommandResult {
	if refused := c.Linker.CommitActivation(e, a); refused != nil {
		return refused
	}
	switch {
	case a.Request.From != "":
		a.Pass = messages.ActivationRow_CLEAR
	// The plain files are the release already, and no link needs stamps on them.
	case a.Kind == messages.ActivationRow_UNLINKED && InPlace(a):
		return c.finish(e, a)
	default:
		a.Pass = messages.ActivationRow_WRITE
	}
	return nil
}

func (c *State) fileIn(a *activation, dir string, f *messages.ListedFile) *messages.FileRow {
	return c.FileAt(namespace.FileKey(a.Request.Tenant, dir+f.Path))
}

// copyFile adds a file of the source to the release, which no reader can find yet.
func (c *State) copyFile(e core.Entry, a *activation, f *messages.ListedFile) *messages.CommandResult {
	if f.Row.Version > a.Began {
		return sourceChanged(a)
	}
	a.Uncopied -= versionHash(f)
	m := a.Request
	dir := sourceOf(a)
	row := f.Row
	if c.inherited(a, f) {
		dir = baseOf(a)
	}
	// A publish in place leaves the plain file, but restarts its age, as WritePlain does for an unchanged one.
	if m.From == "" && !m.Inactive {
		row.AgesFromMs = c.Clock.RunningMs
	} else if plain := c.fileIn(a, m.Directory, f); SameFile(plain, row) {
		// This one stays, so the release shares its charge.
		dir = m.Directory
		row = plain
	}
	// Store the row if its charge has become a shared one, or if its age may have restarted above.
	if c.ShareCharge(e, m.Tenant, row) || m.From == "" {
		c.Amend(namespace.FileKey(m.Tenant, dir+f.Path), row)
	}
	stored := c.SharedCopy(e, row)
	stored.Digests = stored.Digests.WithSHA256(f.Row.Digests.GetSha256()) // the plain file may lack it
	if m.Restored != nil {                                                // so its ETags stay
		stored.Version = f.Row.Version
		stored.FirstVersion = f.Row.FirstVersion
		stored.LoggedAt = e.Index
		stored.ModifiedUnixMs = f.Row.ModifiedUnixMs
		stored.Digests = f.Row.Digests
	}
	admitted := c.MustAdmitFile(e, namespace.CopyArrival(guard.Activate, m.Tenant, storeOf(a)+f.Path, stored))
	c.AddVersion(e, admitted, nil, stored)
	// The row now counts as usage, so it no longer needs its reservation.
	AddNeeded(a, quota.Usage{Bytes: -quota.ChargeSharedMeta(row.Meta), Files: -1})
	return nil
}

// clearFile removes a file of the source, unless it was written too late to be in the release.
func (c *State) clearFile(e core.Entry, a *activation, f *messages.ListedFile) {
	if m := a.Request; f.Row.Version <= a.Began {
		a.NeededFiles -= c.RowsToRemove(m.Tenant, m.From+f.Path, f.Row)
		c.Linker.ChangePath(e, m.Tenant, m.From+f.Path, func() { c.RemoveFile(e, m.Tenant, m.From+f.Path, f.Row) })
	}
}

// writeFile makes a plain file equal to a file of the release.
func (c *State) writeFile(e core.Entry, a *activation, f *messages.ListedFile) {
	tenant := a.Request.Tenant
	p := c.planFile(a, f)
	// The write uses up what CHECK has reserved for it.
	AddNeeded(a, quota.Usage{}.Minus(c.ChargeToWrite(tenant, a.Request.Directory, p)))
	c.replace(e, a, p)
}

// replace gives a path its state in the release, unless it was written after the activation began.
func (c *State) replace(e core.Entry, a *activation, p PlannedFile) {
	if p.Stays && p.Row != nil {
		c.restartAge(a.Request.Tenant, a.Request.Directory, p)
	}
	if m := a.Request; a.Kind != messages.ActivationRow_UNLINKED {
		c.Linker.ReplacePath(e, a, p)
	} else if !p.Stays && p.Plain.VersionID() <= a.Began {
		c.Linker.ChangePath(e, m.Tenant, m.Directory+p.Path, func() { c.WritePlain(e, m.Tenant, a.Release, p) })
	}
}

func (c *State) planFile(a *activation, f *messages.ListedFile) PlannedFile {
	plain := c.fileIn(a, a.Request.Directory, f)
	p := PlannedFile{Path: f.Path, Row: f.Row, Plain: plain, Unchanged: SameFile(plain, f.Row)}
	p.Stays = c.stays(a, p)
	return p
}

// planRemoval is planFile for a plain file that the release lacks.
func (c *State) planRemoval(a *activation, f *messages.ListedFile) PlannedFile {
	p := PlannedFile{Path: f.Path, Plain: f.Row}
	p.Stays = c.stays(a, p)
	return p
}

// pruneFile deletes a plain file that the release lacks.
func (c *State) pruneFile(e core.Entry, a *activation, f *messages.ListedFile) {
	if !c.Exists(namespace.FileKey(a.Request.Tenant, storeOf(a)+f.Path)) {
		c.replace(e, a, c.planRemoval(a, f))
	}
}

// finish makes the release visible and current, gives it its refs, and deletes the release that it replaces.
func (c *State) finish(e core.Entry, a *activation) *messages.CommandResult {
	tenant := a.Request.Tenant
	r := a.Release
	created := a.Request.Action == messages.ChangeRelease_PUBLISH
	if a.Kind == messages.ActivationRow_RECEIVED || a.Kind == messages.ActivationRow_FOUND {
		c.Linker.FinishActivation(e, a)
		return &messages.CommandResult{Version: e.Index}
	}
	known := c.NamedRelease(tenant, r.Directory, r.Name)
	if created {
		r.CreatedUnixMs = e.Cmd.ProposedUnixMs
		r.Order = c.DirRow(tenant, r.Directory).GetLastOrder() + 1
		// known is nil, or the release that this one replaces and inherits from.
		r.Tags = known.GetTags()
		r.Branches = known.GetBranches()
		r.Keep = r.Keep || known.GetKeep()
		if grows(a) {
			// It is the same upstream commit with more files, and must not become the newest release.
			r.CreatedUnixMs = known.CreatedUnixMs
			r.Order = known.Order
		}
		release.Restrict(r, a.Request.Undeletable, r.Name)
		release.SetEditor(r, a.Request.Undeletable)
		if saved := a.Request.Restored; saved != nil {
			r.CreatedUnixMs = saved.CreatedUnixMs
			r.Order = saved.Order
		} else if r.PushedTo != "" {
			release.SetAuthor(r, r.PushedTo, c.rightsFor(a.Request, r.PushedTo))
			r.Branches = []string{r.PushedTo}
		}
	} else if a.Kind == messages.ActivationRow_UNLINKED {
		r = known // its keep may have changed between the steps
	}
	// An ACTIVATE changes the record only to add tags, or to note the rights of its sender, which a link's peer checks.
	if created || len(a.Request.Tags) > 0 || r.EditorUndeletable != known.EditorUndeletable {
		for _, tag := range a.Request.Tags {
			release.SetAuthor(r, tag, a.Request.Undeletable)
		}
		c.takeRefs(e, a)
		r.Tags = withTags(r.Tags, a.Request.Tags)
		// This keeps the link stamp of a replaced record, from which a link derives the next one.
		c.StoreRecord(e, tenant, r)
	}
	// StoreRecord has overwritten the record of the replaced release.
	if created && known != nil {
		c.retire(e, tenant, known)
	}
	if !a.Request.Inactive {
		c.SetCurrent(e, tenant, r.Directory, r.Name)
	}
	c.NoteRemoval(e, tenant)
	if a.Kind == messages.ActivationRow_LINKED {
		c.Linker.FinishActivation(e, a)
	}
	r = c.NamedRelease(tenant, r.Directory, r.Name)
	if created {
		r.Siblings = uint32(c.CountReleases(tenant, r.Directory))
	}
	return &messages.CommandResult{Version: e.Index, Created: created, Release: r}
}
