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
	if a != nil && (a.Kind != messages.ActivationRow_UNLINKED || a.Release.Name == m.Tag) {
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
		c.setTag(e, m, c.NamedRelease(m.Tenant, m.Directory, name), false)
	}
	if r != nil && !slices.Contains(r.Tags, m.Tag) {
		c.setTag(e, m, r, true)
	}
	return &messages.CommandResult{Version: e.Index, Release: r}
}

// tagChange returns the TAG with which an ACTIVATE that has a tag ends.
func tagChange(a *activation) *messages.ChangeRelease {
	return &messages.ChangeRelease{
		Tenant: a.Request.Tenant, Directory: a.Request.Directory, Action: messages.ChangeRelease_TAG,
		Name: a.Release.Id, Tag: a.Request.Tag, Move: true,
	}
}

func (c *State) setTag(e core.Entry, m *messages.ChangeRelease, r *messages.Release, has bool) {
	r.Tags = setMember(r.Tags, m.Tag, has)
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
	case len(r.Tags) >= model.MaxReleaseTags && !slices.Contains(r.Tags, m.Tag):
		return nil, refusal.New("tags_full", "limit", strconv.Itoa(model.MaxReleaseTags))
	}
	return r, c.checkUnused(m.Tenant, m.Directory, m.Tag, func(owner *messages.Release) bool {
		return owner.Name != m.Tag && (owner.Id == r.Id || m.Move && slices.Contains(owner.Tags, m.Tag))
	})
}
