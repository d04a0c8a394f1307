package releases

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// The audit log records effects: the changes of what a name, a tag, a branch or main means. The rules do not report
// them. Instead, the functions that store records and the current release note what the affected names mean beforehand,
// and RecordObserved compares that with what they mean afterwards.

// observed has the names of one directory that one author is changing.
type observed struct {
	row    *messages.AuditRow // nil: there are none
	names  []observedName     // in the order of the changes
	before map[observedName]*messages.Release
	causes map[observedName]messages.ChangeRow_Cause
}

type observedName struct {
	kind messages.AuditEffect_Kind // PUBLISH for the name of a release
	name string
}

// observe must precede a change of what a name means.
func (c *State) observe(e core.Entry, tenant, dir string, kind messages.AuditEffect_Kind, name string) {
	o := &c.observed
	// An audit row has one directory and one author. If either changes within an entry, the row so far is completed.
	if row := o.row; row == nil || row.Tenant != tenant || row.Directory != dir || row.ByRule != e.ByRule ||
		!proto.Equal(row.Author, e.Author) {
		c.RecordObserved()
		o.row = e.AuditRow(tenant, dir)
		o.before = map[observedName]*messages.Release{}
		o.causes = map[observedName]messages.ChangeRow_Cause{}
	}
	n := observedName{kind, name}
	o.causes[n] = c.Cause
	if _, known := o.before[n]; !known {
		o.names = append(o.names, n)
		o.before[n] = c.meaning(tenant, dir, n)
	}
}

// observeRecord must precede the replacement of a record. Either record may be nil.
func (c *State) observeRecord(e core.Entry, tenant, dir string, old, r *messages.Release) {
	name := cmp.Or(r, old).Name
	// The keys differ if the name gets its first release, loses it, or passes to another. That may also change main,
	// which means the current release by its name.
	replaced := old.GetKey() != r.GetKey()
	if replaced {
		c.observe(e, tenant, dir, messages.AuditEffect_PUBLISH, name)
		c.observe(e, tenant, dir, messages.AuditEffect_MAIN, release.Main)
	}
	if old.GetKeep() != r.GetKeep() {
		c.observe(e, tenant, dir, messages.AuditEffect_KEEP, name)
	}
	refs := func(before, after []string) {
		for _, ref := range slices.Concat(before, after) {
			if replaced || slices.Contains(before, ref) != slices.Contains(after, ref) {
				c.observe(e, tenant, dir, messages.AuditEffect_TAG, ref) // after a conflict, it can be either
				c.observe(e, tenant, dir, messages.AuditEffect_BRANCH, ref)
			}
		}
	}
	refs(old.GetTags(), r.GetTags())
	refs(old.GetBranches(), r.GetBranches())
	if replaced {
		refs(nil, []string{name}) // a release hides a ref of its name
	}
}

// meaning returns the record that a name means now, or nil.
func (c *State) meaning(tenant, dir string, n observedName) *messages.Release {
	name := n.name
	if n.kind == messages.AuditEffect_MAIN {
		name = c.CurrentName(tenant, dir)
	} else if n.kind == messages.AuditEffect_TAG || n.kind == messages.AuditEffect_BRANCH {
		name = c.tagOwner(tenant, dir, name)
	}
	if name == "" {
		return nil
	}
	r := c.RecordRow(tenant, release.NamePath(dir, name)).GetRelease()
	if (n.kind == messages.AuditEffect_KEEP && !r.GetKeep()) ||
		(n.kind == messages.AuditEffect_TAG && !slices.Contains(r.GetTags(), n.name)) ||
		(n.kind == messages.AuditEffect_BRANCH && !slices.Contains(r.GetBranches(), n.name)) {
		return nil
	}
	return r
}

// refKinds has the observed kinds that change feeds show. They omit whether a release is kept.
var refKinds = map[messages.AuditEffect_Kind]messages.RefChange_Kind{
	messages.AuditEffect_PUBLISH: messages.RefChange_NAME,
	messages.AuditEffect_MAIN:    messages.RefChange_MAIN,
	messages.AuditEffect_TAG:     messages.RefChange_TAG,
	messages.AuditEffect_BRANCH:  messages.RefChange_BRANCH,
}

// RecordObserved adds the observed changes to the audit outbox, passes them on to the change feeds, and dates their
// refs. It must be called at the end of each entry.
func (c *State) RecordObserved() {
	o := c.observed
	if o.row == nil {
		return
	}
	c.observed = observed{}
	c.dateRefs(o)
	for _, n := range o.names {
		before := o.before[n]
		after := c.meaning(o.row.Tenant, o.row.Directory, n)
		// The name means the same release as before, or still none.
		if before.GetKey() == after.GetKey() {
			continue
		}
		if kind, isRef := refKinds[n.kind]; isRef {
			c.ObserveRef(o.row.Tenant, o.row.Directory, o.causes[n],
				&messages.RefChange{Kind: kind, Name: n.name, Release: after.GetName(), ReleaseId: after.GetId()})
		}
		effect := &messages.AuditEffect{Kind: n.kind, Name: n.name, Before: before.GetId(), After: after.GetId()}
		if n.kind == messages.AuditEffect_PUBLISH && after == nil {
			effect.Kind = messages.AuditEffect_DELETE
		}
		if owner := cmp.Or(after, before).Name; owner != n.name {
			effect.Release = owner
		}
		o.row.Effects = append(o.row.Effects, effect)
	}
	c.RecordEffects(o.row)
}

// checkAllowance is CheckAuthor for the commands that can have effects. An activation that has begun continues.
func (c *State) checkAllowance(e core.Entry, m *messages.ChangeRelease) *messages.CommandResult {
	switch m.Action {
	case messages.ChangeRelease_STAGE, messages.ChangeRelease_DISCARD, messages.ChangeRelease_HASH,
		messages.ChangeRelease_LEASE, messages.ChangeRelease_END_LEASE,
		messages.ChangeRelease_REQUEST_IMAGE, messages.ChangeRelease_RECORD_IMAGE:
		return nil
	}
	if m.Continues != "" {
		return nil
	}
	return c.CheckAuthor(e)
}
