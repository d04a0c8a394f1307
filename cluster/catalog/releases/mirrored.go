package releases

import (
	"encoding/hex"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// A mirrored release has the listing of an upstream commit and some of its files. It grows by being replaced, so the
// commit cannot be bound to one digest at first. Instead, each of its files is bound, including the listing
// (decision 98). The refs of these bindings begin with "/", which no other ref can.

// originRef is the ref of the binding that records who has published in a directory.
const originRef = "/"

// Origin returns who has published in a directory, even if those releases are gone.
func (c *State) Origin(tenant, dir string) messages.Origin {
	return c.Binding(tenant, dir, originRef).GetOrigin()
}

// bindOrigin records the origin of a stored release. A local directory stays local.
func (c *State) bindOrigin(tenant string, r *messages.Release) {
	origin := messages.Origin_ORIGIN_LOCAL
	if r.Mirrored() {
		origin = messages.Origin_ORIGIN_MIRROR
	}
	old := c.Binding(tenant, r.Directory, originRef)
	if old.GetOrigin() != origin && old.GetOrigin() != messages.Origin_ORIGIN_LOCAL {
		table.Bindings.Put(c, bindingName(tenant, r.Directory, originRef),
			&messages.BindingRow{Origin: origin, Date: old.GetDate()})
	}
}

// checkOrigin keeps the mirror out of local directories, and the names, tags and branches of clients out of mirrored
// ones. Clients can still activate and delete there.
func (c *State) checkOrigin(m *messages.ChangeRelease) *messages.CommandResult {
	// names is true if the command creates a ref. A STAGE with a name announces a publish, and is checked like one.
	names := m.Action == messages.ChangeRelease_PUBLISH || m.Action == messages.ChangeRelease_TAG ||
		(m.Action == messages.ChangeRelease_STAGE && m.Name != "") || len(m.Tags) > 0
	if !names {
		return nil
	}
	switch origin := c.Origin(m.Tenant, m.Directory); {
	case m.ByMirror && origin == messages.Origin_ORIGIN_LOCAL:
		return refusal.New("not_mirrored", "directory", m.Directory)
	// The mirror must not begin below a local directory: upstream tags would hide the names of the outer releases. That
	// is checked only in the first step of a publish, and not if a later step begins a failed one again.
	case m.ByMirror && origin != messages.Origin_ORIGIN_MIRROR && m.Continues == "":
		return c.checkOutside(m, messages.Origin_ORIGIN_LOCAL, "not_mirrored")
	case m.ByMirror || origin == messages.Origin_ORIGIN_LOCAL:
		return nil
	// AllowListed means that the sender's node may mirror this directory. A client cannot publish there once it is
	// mirrored. Before that, a local release hides the upstream's repository, so the client needs the right to delete.
	case m.AllowListed && (origin == messages.Origin_ORIGIN_MIRROR || m.Undeletable == m.Directory):
		return refusal.New("mirrored", "directory", m.Directory)
	}
	return c.checkOutside(m, messages.Origin_ORIGIN_MIRROR, "mirrored")
}

// checkOutside rejects a change at or below a directory that has releases of an origin.
func (c *State) checkOutside(
	m *messages.ChangeRelease, origin messages.Origin, reason refusal.Reason,
) *messages.CommandResult {
	for end := range len(m.Directory) {
		dir := m.Directory[:end+1]
		// The origin outlives the releases. The directory's row exists only while it has one.
		if dir[end] == '/' && c.Origin(m.Tenant, dir) == origin && c.Exists(DirKey(m.Tenant, dir)) {
			return refusal.New(reason, "directory", dir)
		}
	}
	return nil
}

// checkUpstreamTag rejects a tag of the mirror that has meant a local release for the same paths. An outer release that
// still exists is newer than the mirrored directory, so its names never applied there, and must not block the tag.
func (c *State) checkUpstreamTag(m *messages.ChangeRelease, ref string) *messages.CommandResult {
	if model.IsReleaseID(ref) { // CheckBindings decides
		return nil
	}
	used := func(bound string) bool {
		return c.boundBelow(m.Tenant, m.Directory, bound) ||
			(c.boundAbove(m.Tenant, m.Directory, bound) && c.directoryAbove(m.Tenant, m.Directory, ref) == "")
	}
	if used(ref) || (c.Since(model.Version02) && used(branchRef(ref))) {
		return refusal.New("upstream_tag_used", "release", ref)
	}
	return nil
}

// grows reports whether an activation adds files to a mirrored release. Other downloads continue in its staging area,
// so it neither seals nor ends that, and leaves the files that arrive after it has begun.
func grows(a *activation) bool { return a.Request.ByMirror && a.Request.Replaces != "" }

func fileBindingName(a *activation, f *messages.ListedFile) string {
	return bindingName(a.Request.Tenant, a.Request.Directory+f.Path, "/"+a.Release.Name)
}

// checkFileBinding rejects a file of a mirrored commit that has had other content, or has been complete without it.
// The node that has fetched or received the file has compared it with the listing.
func (c *State) checkFileBinding(a *activation, f *messages.ListedFile) *messages.CommandResult {
	if !a.Release.Mirrored() {
		return nil
	}
	// The commit's own binding gets a digest only when the commit is complete. No file can be new after that.
	switch row := table.Bindings.Get(c, fileBindingName(a, f)); {
	case row != nil && row.Digest != hex.EncodeToString(f.Row.SHA256()),
		row == nil && c.Binding(a.Request.Tenant, a.Request.Directory, a.Release.Name).GetDigest() != "":
		return refusal.New(model.ReasonIDBound, "release", a.Release.Name)
	}
	return nil
}

// writeMirrored is the pass WRITE for a file of a mirrored release. It binds the file even if the release is inactive.
func (c *State) writeMirrored(e core.Entry, a *activation, f *messages.ListedFile) {
	if name := fileBindingName(a, f); table.Bindings.Get(c, name) == nil {
		table.Bindings.Put(c, name, &messages.BindingRow{Digest: hex.EncodeToString(f.Row.SHA256())})
	}
	if !skipsPass(a) {
		c.writeFile(e, a, f)
	}
}
