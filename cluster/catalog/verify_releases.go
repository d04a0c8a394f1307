package catalog

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/expiry"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/releases"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// releaseFile checks that a file of a release has an owner. It may lack the release's key row only while the release is
// being dropped, arrives over a link, or is being built by an activation.
func (a *audit) releaseFile(key, tenant, path string) {
	place, _ := release.Parse(path)
	c := &a.c.state
	dir := place.Directory
	id := place.Key
	if place.Kind != release.KindFile || (!c.Exists(releases.KeyRowAt(tenant, dir, id)) &&
		!c.Dropping(tenant, dir, id) && !c.ArrivesOverLink(tenant, dir, id) &&
		c.Activation(tenant, dir).GetRelease().GetKey() != id) {
		a.problem("file %q belongs to no release", key)
	}
}

func (a *audit) releaseRow(key, name, value string) {
	c := &a.c.state
	row := &messages.ReleaseRow{}
	a.chargedRow(key, value, row)
	tenant, address, _ := strings.Cut(name, "\x00")
	place, _ := release.Parse(address)
	// A release has a row under its name, and a key row under the key of its files. In the address of the first,
	// place.Key is the name.
	if id := c.KeyRow(tenant, place.Directory, row.Release.GetKey()); row.Release.GetName() != place.Key ||
		id.GetName() != place.Key || id.GetDeleted() != nil || c.DirRow(tenant, place.Directory) == nil {
		a.problem("release %q has another name, no key row, or no directory row", key)
	}
	for _, x := range releases.OrderRows(tenant, place.Directory, row.Release) {
		if !proto.Equal(x.Row, table.ReleaseOrder.Get(c, x.Name)) {
			a.problem("release %q lacks an order row", key)
		}
	}
	// A binding records that a name or tag has been used in a directory, and outlives the release.
	for _, ref := range append([]string{place.Key}, row.Release.GetTags()...) {
		if c.Binding(tenant, place.Directory, ref) == nil {
			a.problem("release %q has no binding of %q", key, ref)
		}
	}
	for _, tag := range release.Refs(row.Release) {
		if !slices.Contains(c.Tagged(tenant, place.Directory, tag), place.Key) {
			a.problem("release %q is missing from the row of its tag %q", key, tag)
		}
	}
}

func (a *audit) releaseTagRow(key, value string) {
	row := &messages.ReleaseTagRow{}
	a.decode(key, value, row)
	tenant, dir, tag := releases.SplitKey(key)
	if len(row.Names) == 0 || slices.ContainsFunc(row.Names, func(name string) bool {
		return !slices.Contains(release.Refs(a.c.state.NamedRelease(tenant, dir, name)), tag)
	}) {
		a.problem("row %q names no release, or one without that tag", key)
	}
}

func (a *audit) releaseOrderRow(key, name, value string) {
	row := &messages.ReleaseOrderRow{}
	a.decode(key, value, row)
	tenant, dir, _ := releases.SplitKey(key)
	rows := releases.OrderRows(tenant, dir, a.c.state.NamedRelease(tenant, dir, row.Name))
	if !slices.ContainsFunc(rows, func(x releases.OrderRow) bool { return x.Name == name }) {
		a.problem("row %q belongs to no release", key)
	}
}

func (a *audit) bindingRow(key, value string) {
	row := &messages.BindingRow{}
	a.decode(key, value, row)
	tenant, ref, dir := releases.SplitKey(key)
	// Only the binding of an id has keys. Several releases can have one id, and all must then have the same content.
	for _, stored := range row.Keys {
		if r := a.c.state.ReleaseWithKey(tenant, dir, stored); r.GetId() != ref || r.GetDigest() != row.Digest {
			a.problem("row %q leads to a release with another id or other content", key)
		}
	}
}

func (a *audit) deletionsRow(key, value string) {
	a.decode(key, value, &messages.CommitDeletionsRow{})
	if tenant, dir, _ := releases.SplitKey(key); !a.c.state.Activation(tenant, dir).GetRequest().GetCommit() {
		a.problem("row %q belongs to no commit", key)
	}
}

// releaseKeyRow checks that a release has a name or a lease, and exactly the files of its digest.
func (a *audit) releaseKeyRow(key, value string) {
	c := &a.c.state
	row := &messages.ReleaseKeyRow{}
	found := &messages.Release{}
	a.chargedRow(key, value, row)
	a.planned(key, expiry.Deadlines(c.ReleasePlan(key)))
	tenant, dir, id := releases.SplitKey(key)
	stored := namespace.FileKey(tenant, release.FilesDir(dir, id))[len(table.Files.Prefix):]
	table.Files.Scan(c, stored, "", func(name string, row *messages.FileRow) bool {
		release.AddFile(found, &messages.ListedFile{Path: name[len(stored):], Row: row})
		return true
	})
	// id is the release's key here, not its Id. A deleted release keeps its key row only while a lease holds it.
	if r := c.ReleaseWithKey(tenant, dir, id); r == nil || r.Key != id || (r.Deleted && len(row.Leases) == 0) {
		a.problem("release %q has neither a name nor a lease", key)
	} else if !release.Intact(r, found) || c.Dropping(tenant, dir, id) {
		a.problem("release %q has %d files with %s instead of %d with %s", key, found.Files, found.Digest, r.Files,
			r.Digest)
	} else if b := c.Binding(tenant, dir, r.Id); r.Id != release.ID(r) || !slices.Contains(b.GetKeys(), r.Key) {
		a.problem("release %q has an id that is not its hash, or that does not lead to it", key)
	}
}

func (a *audit) releaseDirRow(key, value string) {
	c := &a.c.state
	row := &messages.ReleaseDirectoryRow{}
	a.chargedRow(key, value, row)
	a.planned(key, expiry.Deadlines(c.ReleasePlan(key)))
	tenant, dir, _ := releases.SplitKey(key)
	if n := len(c.KeysBelow(releases.RecordKey(tenant, release.NamePath(dir, "")))); n == 0 || n != int(row.Releases) {
		a.problem("row %q counts %d releases instead of %d", key, row.Releases, n)
	}
	if row.Current != "" && c.NamedRelease(tenant, dir, row.Current) == nil {
		a.problem("row %q names the release %q, which is missing", key, row.Current)
	}
}

// chargeRow adds a shared charge to its tenant's usage.
func (a *audit) chargeRow(key, rest, value string) {
	row := &messages.SharedChargeRow{}
	// rest is the id in 16 hex digits, followed by the tenant.
	if !a.decode(key, value, row) || len(rest) <= 16 || row.Rows == 0 {
		a.problem("row %q is not that of a shared charge", key)
		return
	}
	namespace.Sum(a.usage, rest[16:]).UsedBytes += row.Bytes
	a.tally.add(pairCharge, key, -int64(row.Rows))
}
