package releases

import (
	"slices"
	"strconv"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// Tags are part of a release's record, so they travel with it. Linked clusters can give one tag to different releases.
// All these records keep it, and tagOwner chooses among them, so clusters with equal records agree.

// Tagged returns the sorted names of the releases whose records have a tag.
func (c *State) Tagged(tenant, dir, tag string) []string {
	return table.ReleaseTags.Get(c, idName(tenant, dir, tag)).GetNames()
}

// tagOwner returns the name of the release that a tag means, or "". A release with the tag as its name hides it.
func (c *State) tagOwner(tenant, dir, tag string) string {
	names := c.Tagged(tenant, dir, tag)
	if len(names) == 0 || c.Exists(RecordKey(tenant, release.NamePath(dir, tag))) {
		return ""
	}
	return names[len(names)-1]
}

// hideLostTags removes the tags that do not mean a release from the copy that a client gets.
func (c *State) hideLostTags(tenant, dir string, r *messages.Release) {
	r.Tags = slices.DeleteFunc(r.Tags, func(tag string) bool { return c.tagOwner(tenant, dir, tag) != r.Name })
}

// indexTags updates the tag rows for a release that had the tags `old`.
func (c *State) indexTags(tenant string, r *messages.Release, old []string) {
	for _, tag := range slices.Concat(old, r.Tags) {
		has := slices.Contains(r.Tags, tag)
		if has == slices.Contains(old, tag) {
			continue
		}
		if names := setMember(c.Tagged(tenant, r.Directory, tag), r.Name, has); len(names) > 0 {
			table.ReleaseTags.Put(c, idName(tenant, r.Directory, tag), &messages.ReleaseTagRow{Names: names})
		} else {
			table.ReleaseTags.Delete(c, idName(tenant, r.Directory, tag))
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

// changeTag applies a TAG or an UNTAG.
func (c *State) changeTag(e core.Entry, m *messages.ChangeRelease) *messages.CommandResult {
	a, tagged := c.Activation(m.Tenant, m.Directory), c.Tagged(m.Tenant, m.Directory, m.Tag)
	if a != nil && (a.Kind != messages.ActivationRow_UNLINKED || a.Release.Name == m.Tag || len(a.Request.Tags) > 0) {
		return busy(a)
	}
	var r *messages.Release
	if m.Action == messages.ChangeRelease_TAG {
		var refused *messages.CommandResult
		if r, refused = c.releaseToTag(m); refused != nil {
			return refused
		}
	} else if len(tagged) == 0 {
		return refusal.New(model.ReasonNoRelease, "path", m.Directory, "release", "with the tag "+m.Tag)
	}
	for i, name := range slices.DeleteFunc(tagged, func(name string) bool { return name == r.GetName() }) {
		if i > 1 && c.Exhausted() { // only a faulty peer gives one tag to so many releases
			return refusal.New("tag_remains", "release", m.Tag)
		}
		c.setTag(e, m, c.NamedRelease(m.Tenant, m.Directory, name), m.Tag, false)
	}
	if r != nil && !slices.Contains(r.Tags, m.Tag) {
		c.setTag(e, m, r, m.Tag, true)
	}
	return &messages.CommandResult{Version: e.Index, Release: r}
}

// withTags returns the union of a sorted set and further tags.
func withTags(set, tags []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(set, tags))))
}

// maxTakenTags limits the records that takeTags edits. After a conflict in a link, two releases have the same tag.
const maxTakenTags = 2 * model.MaxReleaseTags

// checkRequestedTags rejects an activation whose release cannot get the tags of the request. known is the stored
// release of its name, or nil. The tags of the directory do not change until the activation ends.
func (c *State) checkRequestedTags(a *activation, known *messages.Release) *messages.CommandResult {
	m, taken := a.Request, 0
	for _, tag := range m.Tags {
		taken += len(c.Tagged(m.Tenant, m.Directory, tag))
	}
	switch {
	case taken > maxTakenTags:
		return refusal.New("tags_contested")
	case slices.Contains(m.Tags, a.Release.Name):
		return refusal.New(model.ReasonTagExists, "release", a.Release.Name)
	}
	return c.checkTags(m, known, m.Tags...)
}

// takeTags removes the tags that an activation requests from all other releases.
func (c *State) takeTags(e core.Entry, a *activation) {
	m := a.Request
	for _, tag := range m.Tags {
		for _, name := range setMember(c.Tagged(m.Tenant, m.Directory, tag), a.Release.Name, false) {
			c.StoreActivation(a) // keep_releases then waits, and does not read all records after each edit
			c.setTag(e, m, c.NamedRelease(m.Tenant, m.Directory, name), tag, false)
		}
	}
}

func (c *State) setTag(e core.Entry, m *messages.ChangeRelease, r *messages.Release, tag string, has bool) {
	r.Tags = setMember(r.Tags, tag, has)
	c.StoreRecord(e, m.Tenant, r)
	c.Linker.NoteEditedRecord(e, m.Tenant, r)
	c.NoteRemoval(e, m.Tenant)
}

// releaseToTag returns the release that a TAG names, and a refusal if it cannot have the tag.
func (c *State) releaseToTag(m *messages.ChangeRelease) (*messages.Release, *messages.CommandResult) {
	r, refused := c.lookUp(m.Tenant, m.Directory, m.Name)
	switch {
	case refused != nil:
		return nil, refused
	case r.Deleted:
		return nil, noRelease(m.Directory, m.Name)
	}
	return r, c.checkTags(m, r, m.Tag)
}

// checkTags returns a refusal unless a command can give tags to a release. r is nil for a new release.
func (c *State) checkTags(m *messages.ChangeRelease, r *messages.Release, tags ...string) *messages.CommandResult {
	if len(withTags(r.GetTags(), tags)) > model.MaxReleaseTags {
		return refusal.New("tags_full", "limit", strconv.Itoa(model.MaxReleaseTags))
	}
	for _, tag := range tags {
		yields := func(owner *messages.Release) bool {
			return owner.Name != tag && (owner.Id == r.GetId() || m.Move && slices.Contains(owner.Tags, tag))
		}
		if refused := c.checkUnused(m.Tenant, m.Directory, tag, yields); refused != nil {
			return refused
		}
	}
	return nil
}
