package releases

import (
	"cmp"
	"fmt"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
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
