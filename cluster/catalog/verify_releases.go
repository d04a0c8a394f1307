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

// rowOfRelease checks a row, and reports true, if it is in one of the tables of releases and their images.
func (a *audit) rowOfRelease(key, value string) bool {
	switch rest := key[2:]; key[:2] {
	case table.Releases.Prefix:
		a.releaseRow(key, rest, value)
	case table.ReleaseKeys.Prefix:
		a.releaseKeyRow(key, value)
	case table.ReleaseDirs.Prefix:
		a.releaseDirRow(key, value)
	case table.ReleaseTags.Prefix:
		a.releaseTagRow(key, value)
	case table.ReleaseOrder.Prefix:
		a.releaseOrderRow(key, rest, value)
	case table.Bindings.Prefix:
		a.bindingRow(key, value)
	case table.CommitDeletions.Prefix:
		a.deletionsRow(key, value)
	case table.Images.Prefix:
		a.imageRow(key, rest, value)
	case table.PrefixImageName:
		a.imageNameRow(key)
	case table.PendingImages.Prefix:
		a.pendingImageRow(key, value)
	default:
		return false
	}
	return true
}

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

// imageRow checks that an image belongs to a release, is indexed, and is pending unless it is finished.
func (a *audit) imageRow(key, name, value string) {
	c := &a.c.state
	row := &messages.ImageRow{}
	a.decode(key, value, row)
	tenant, dir, releaseKey := releases.SplitKey(key)
	if !row.Valid() || c.KeyRow(tenant, dir, releaseKey) == nil ||
		row.Finished() == c.Exists(table.PendingImages.Prefix+name) {
		a.problem("image %q is malformed, belongs to no release, or is not either pending or finished", key)
	}
	for _, indexed := range row.Names() {
		if !c.Exists(releases.ImageNameKey(tenant, dir, indexed, releaseKey)) {
			a.problem("image %q is missing from the index of %s", key, indexed)
		}
	}
}

func (a *audit) imageNameRow(key string) {
	tenant, dir, member := releases.SplitKey(key)
	name, releaseKey, _ := strings.Cut(member, "\x00")
	if !slices.Contains(a.c.state.ImageRow(tenant, dir, releaseKey).Names(), name) {
		a.problem("row %q leads to no image with that name", key)
	}
}

func (a *audit) pendingImageRow(key, value string) {
	a.decode(key, value, &messages.PendingImageRow{})
	if a.c.state.KeyRow(releases.SplitKey(key)) == nil {
		a.problem("row %q belongs to no release", key)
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
