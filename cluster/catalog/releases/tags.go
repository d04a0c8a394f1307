package releases

import (
	"cmp"
	"slices"
	"strconv"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/mirroring"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// Tags are part of a release's record, so they travel with it. Linked clusters can give one tag to different releases.
// All these records keep it, and tagOwner chooses among them, so clusters with equal records agree.
//
// A branch is stored and resolved like a tag. Unlike a tag, it follows the releases that are published on it, and moves
// without the right to delete.

// Tagged returns the sorted names of the releases whose records have a tag or a branch.
func (c *State) Tagged(tenant, dir, tag string) []string {
	return table.ReleaseTags.Get(c, memberName(tenant, dir, tag)).GetNames()
}

// tagOwner returns the name of the release that a tag means, or "". A release with the tag as its name hides it.
func (c *State) tagOwner(tenant, dir, tag string) string {
	names := c.Tagged(tenant, dir, tag)
	// A release may have its own name as a tag, which exempts it from keep_releases.
	if slices.Contains(names, tag) {
		return tag
	}
	if len(names) == 0 || c.Exists(RecordKey(tenant, release.NamePath(dir, tag))) {
		return ""
	}
	// After a conflict the greatest name wins, which is the same one in both clusters.
	return names[len(names)-1]
}

// hideLostRefs removes the tags and branches that do not mean a release from the copy that a client gets.
func (c *State) hideLostRefs(tenant, dir string, r *messages.Release) {
	lost := func(ref string) bool { return c.tagOwner(tenant, dir, ref) != r.Name }
	r.Tags = slices.DeleteFunc(r.Tags, lost)
	r.Branches = slices.DeleteFunc(r.Branches, lost)
}

// indexRefs updates the tag rows of a record, and binds its branches. Either record may be nil.
func (c *State) indexRefs(tenant, dir string, old, r *messages.Release) {
	for _, branch := range slices.Concat(old.GetBranches(), r.GetBranches()) {
		if slices.Contains(old.GetBranches(), branch) != slices.Contains(r.GetBranches(), branch) {
			c.bindBranch(tenant, dir, branch)
		}
	}
	before := release.Refs(old)
	after := release.Refs(r)
	for _, ref := range slices.Concat(before, after) {
		has := slices.Contains(after, ref)
		if has == slices.Contains(before, ref) {
			continue
		}
		if names := setMember(c.Tagged(tenant, dir, ref), cmp.Or(r, old).Name, has); len(names) > 0 {
			table.ReleaseTags.Put(c, memberName(tenant, dir, ref), &messages.ReleaseTagRow{Names: names})
		} else {
			table.ReleaseTags.Delete(c, memberName(tenant, dir, ref))
		}
	}
}

// setMember adds a text to a sorted set, or removes it.
func setMember(set []string, text string, member bool) []string {
	switch i, found := slices.BinarySearch(set, text); {
	case member && !found:
		return slices.Insert(set, i, text)
	case !member && found:
		return slices.Delete(set, i, i+1)
	}
	return set
}

// changeRef applies a TAG or an UNTAG.
func (c *State) changeRef(e core.Entry, m *messages.ChangeRelease) *messages.CommandResult {
	r, refused := c.checkRefChange(m)
	if refused != nil {
		return refused
	}
	ref := release.RefOf(m)
	rights := c.rightsFor(m, ref)
	for i, name := range setMember(c.Tagged(m.Tenant, m.Directory, ref), r.GetName(), false) {
		if i > 1 && c.Exhausted() { // only a faulty peer gives one tag to so many releases
			return refusal.New("tag_remains", "release", ref)
		}
		c.setRef(e, m, c.NamedRelease(m.Tenant, m.Directory, name), ref, false)
	}
	// r is nil for an UNTAG. A shorter undeletable directory means more rights.
	if r != nil && (!hasRef(r, m) || len(rights) < len(release.Undeletable(r, ref)) ||
		len(m.Undeletable) < len(release.EditorUndeletable(r))) { // a repeat with more rights confirms the ref
		release.SetAuthor(r, ref, rights)
		c.setRef(e, m, r, ref, true)
	}
	return &messages.CommandResult{Version: e.Index, Release: r}
}

// hasRef reports whether a release, which may be nil, has the branch or the tag of a command.
func hasRef(r *messages.Release, m *messages.ChangeRelease) bool {
	if m.Branch != "" {
		return slices.Contains(r.GetBranches(), m.Branch)
	}
	return slices.Contains(r.GetTags(), m.Tag)
}

// checkRefChange returns the release that a TAG names, and a refusal unless the TAG or UNTAG can be applied.
func (c *State) checkRefChange(m *messages.ChangeRelease) (*messages.Release, *messages.CommandResult) {
	ref := release.RefOf(m)
	head := c.head(m)
	for _, a := range c.activationsOf(m.Tenant) { // their checks of names and refs must stay true
		dir := a.Request.Directory
		requested := requestedRefs(a)
		// An activation of the same directory blocks all refs if it belongs to a link or sets refs itself. One of an
		// inner or outer directory blocks only the refs that it will create.
		if (dir == m.Directory && (a.Kind != messages.ActivationRow_UNLINKED || len(requested) > 0)) ||
			(release.Overlap(dir, m.Directory) && slices.Contains(append(requested, a.Release.Name), ref)) {
			return nil, busy(a)
		}
	}
	if m.Action == messages.ChangeRelease_UNTAG {
		switch {
		// An UNTAG of a tag does not remove a branch of that name, nor the reverse. head is nil if a release of that
		// name hides the ref, which can still be removed then.
		case len(c.Tagged(m.Tenant, m.Directory, ref)) > 0 && (head == nil || hasRef(head, m)):
			return nil, c.checkCurrent(m)
		case m.Branch != "":
			return nil, noRelease(m.Directory, "on the branch "+ref)
		}
		return nil, noRelease(m.Directory, "with the tag "+ref)
	}
	r, refused := c.lookUp(m.Tenant, m.Directory, m.Name)
	switch {
	case refused != nil:
		return nil, refused
	case r.Deleted:
		return nil, noRelease(m.Directory, m.Name)
	case r.Key != head.GetKey(): // otherwise it is a repeat
		refused = c.checkCurrent(m)
	}
	if m.Branch != "" {
		return r, cmp.Or(c.checkBranch(m, r), refused)
	}
	if c.Binding(m.Tenant, m.Directory, ref) == nil {
		overLimit := c.CheckHolding(m.Tenant, table.Bindings.Prefix, 1)
		refused = cmp.Or(refused, overLimit)
	}
	return r, cmp.Or(c.checkTags(m, r, m.Tag), refused)
}

// withTags returns the union of a sorted set and further tags.
func withTags(set, tags []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(set, tags))))
}

// maxTakenTags limits the records that takeRefs edits. After a conflict in a link, two releases have the same tag.
const maxTakenTags = 2 * model.MaxReleaseTags

// requestedRefs returns the tags and the branch that an activation gives to its release.
func requestedRefs(a *activation) []string {
	if a.Kind == messages.ActivationRow_RECEIVED {
		return release.Refs(a.Release)
	}
	if a.Request.Branch == "" {
		return slices.Clone(a.Request.Tags)
	}
	return append([]string{a.Request.Branch}, a.Request.Tags...)
}

// checkRequestedRefs rejects an activation whose release cannot get the refs of the request. known is the stored
// release of its name, or nil. The refs of the directory do not change until the activation ends.
func (c *State) checkRequestedRefs(a *activation, known *messages.Release) *messages.CommandResult {
	m := a.Request
	taken := 0
	for _, ref := range requestedRefs(a) {
		taken += len(c.Tagged(m.Tenant, m.Directory, ref))
	}
	if taken > maxTakenTags {
		return refusal.New("tags_contested")
	}
	badTags := c.checkTags(m, known, m.Tags...)
	badBranch := c.checkBranch(m, known)
	return cmp.Or(badTags, badBranch)
}

// takeRefs removes the refs that an activation requests from all other releases.
func (c *State) takeRefs(e core.Entry, a *activation) {
	m := a.Request
	for _, tag := range requestedRefs(a) {
		for _, name := range setMember(c.Tagged(m.Tenant, m.Directory, tag), a.Release.Name, false) {
			c.StoreActivation(a) // keep_releases then waits, and is not planned again after each edit
			c.setRef(e, m, c.NamedRelease(m.Tenant, m.Directory, name), tag, false)
		}
	}
}

// setRef gives a release a ref, as a branch if the command names one and else as a tag, or removes it in both forms.
func (c *State) setRef(e core.Entry, m *messages.ChangeRelease, r *messages.Release, tag string, has bool) {
	release.SetEditor(r, m.Undeletable)
	r.Tags = setMember(r.Tags, tag, has && m.Branch == "")
	r.Branches = setMember(r.Branches, tag, has && m.Branch != "")
	c.StoreRecord(e, m.Tenant, r)
	c.Linker.NoteEditedRecord(e, m.Tenant, r)
	c.NoteRemoval(e, m.Tenant)
}

// checkTags returns a refusal unless a command can give tags to a release. r is nil for a new release.
func (c *State) checkTags(m *messages.ChangeRelease, r *messages.Release, tags ...string) *messages.CommandResult {
	all := withTags(r.GetTags(), tags)
	limit := model.MaxReleaseTags
	if c.Since(model.Version02) && m.ByMirror && len(tags) > 0 && !slices.Contains(all, mirroring.MainTag) {
		limit-- // any reader can have tags mirrored, and must not use up the place of the one that main needs
	}
	if len(all) > limit {
		return refusal.New("tags_full", "limit", strconv.Itoa(limit))
	}
	for _, tag := range tags {
		if tag == r.GetName() { // it only exempts the release from keep_releases
			continue
		}
		// A release gives way only if it has the ref as a tag, not as its name or branch, and only to a move or to
		// itself.
		yields := func(owner *messages.Release) bool {
			return owner.Name != tag && slices.Contains(owner.Tags, tag) && (m.Move || owner.Key == r.GetKey())
		}
		refused := c.checkUnused(m.Tenant, m.Directory, tag, yields)
		// An existing tag always has a binding, and its move is decided by yields. Only a new one can be a reuse.
		if len(c.Tagged(m.Tenant, m.Directory, tag)) == 0 {
			usedBefore := c.checkReuse(m, tag, false)
			refused = cmp.Or(refused, usedBefore)
		}
		if refused != nil {
			return refused
		}
	}
	return nil
}

// checkBranch returns a refusal unless a release can become the head of a command's branch, if it has one. r is nil for
// a new release.
func (c *State) checkBranch(m *messages.ChangeRelease, r *messages.Release) *messages.CommandResult {
	switch {
	case m.Branch == "":
		return nil
	case len(withTags(r.GetBranches(), []string{m.Branch})) > model.MaxReleaseBranches:
		return refusal.New("branches_full", "limit", strconv.Itoa(model.MaxReleaseBranches))
	// The branch exists, and any publisher may move it.
	case hasRef(c.head(m), m):
		return nil
	}
	inUse := c.checkUnused(m.Tenant, m.Directory, m.Branch, never)
	usedBefore := c.checkReuse(m, m.Branch, true)
	refused := cmp.Or(inUse, usedBefore)
	if c.lacksBranchBinding(m.Tenant, m.Directory, m.Branch) {
		overLimit := c.CheckHolding(m.Tenant, table.Bindings.Prefix, 1)
		refused = cmp.Or(refused, overLimit)
	}
	return refused
}

func never(*messages.Release) bool { return false }
