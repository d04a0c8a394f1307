package releases

import (
	"slices"
	"strings"

	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// An address hides the plain files below it from S3, permanently (decision 81). So a path may become an address only
// while it has no files. A publish, a tag, the mirror, a restore and a link's reservation all decide that here.

// maxSiblingSeeks limits the search for plain files at the addresses that a directory's first release reserves.
const maxSiblingSeeks = 1000

// reservedPrefix begins the ref of a binding for a ref that only another place has had: a linked cluster, or the source
// of a restore. It hides plain files, and has no other effect: the release may still arrive, and must not count as a
// reuse of that name.
const reservedPrefix = "/reserved/"

// IsAddress reports whether plain files are hidden below an address.
func (c *State) IsAddress(tenant string, a release.Address) bool {
	return c.resolveAddress(tenant, a).Status != release.Unknown
}

// resolveAddress is resolve, but also knows the addresses that are reserved without a release.
func (c *State) resolveAddress(tenant string, a release.Address) release.Meaning {
	m := c.resolve(tenant, a.Directory, a.Ref)
	if m.Status != release.Unknown {
		return m
	}
	// "latest", "main" and all full ids are addresses of every directory that has ever had a release.
	hasPublished := release.Reserved(a.Ref) && c.Origin(tenant, a.Directory) != messages.Origin_ORIGIN_NONE
	if hasPublished || c.Binding(tenant, a.Directory, reservedPrefix+a.Ref) != nil {
		m.Status = release.Gone
	}
	return m
}

// hideable returns the key prefixes of all that an address could hide below a path: files, old versions and releases.
func hideable(tenant, path string) []string {
	return []string{
		namespace.FileKey(tenant, path), namespace.FileKey(tenant, namespace.OldBegin+path), DirKey(tenant, path),
	}
}

// occupied reports whether an address would hide anything.
func (c *State) occupied(tenant string, a release.Address) bool {
	return slices.ContainsFunc(hideable(tenant, a.Prefix()), c.Has)
}

// checkAddress rejects a new address that would hide files. Below an existing one, they are hidden already.
func (c *State) checkAddress(tenant string, a release.Address) *messages.CommandResult {
	if c.Since(model.Version02) && c.occupied(tenant, a) && !c.IsAddress(tenant, a) {
		return refusal.New("address_taken", "address", a.Prefix())
	}
	return nil
}

// checkFirstRelease rejects the first release of a directory if one of the addresses that this reserves has files. A
// mirrored directory reserves all of them.
func (c *State) checkFirstRelease(tenant, dir string, mirrored bool) *messages.CommandResult {
	// The origin is set by the first release and stays after the last is gone, so these addresses are reserved already.
	if !c.Since(model.Version02) || c.Origin(tenant, dir) != messages.Origin_ORIGIN_NONE {
		return nil
	}
	// The addresses of /a/b/ are its siblings /a/b@REF/.
	stem := dir[:len(dir)-1] + "@"
	refs, complete := c.siblingRefs(tenant, stem)
	if !complete {
		return refusal.New("too_many_siblings", "directory", dir, "prefix", stem)
	}
	for _, ref := range refs {
		if !release.Reserved(ref) && !(mirrored && model.CheckReleaseRef(ref) == nil) {
			continue
		}
		if refused := c.checkAddress(tenant, release.Address{Directory: dir, Ref: ref}); refused != nil {
			return refused
		}
	}
	return nil
}

// siblingRefs returns what follows stem in the names of occupied directories. A name can occur more than once.
func (c *State) siblingRefs(tenant, stem string) (refs []string, complete bool) {
	seeks := 0
	for _, prefix := range hideable(tenant, stem) {
		for key, _ := c.Seek(prefix); strings.HasPrefix(key, prefix); {
			seeks++
			if seeks > maxSiblingSeeks {
				return nil, false
			}
			// Each seek skips all versions of a file, or a whole directory.
			path, _, _ := strings.Cut(key[len(prefix):], namespace.OldEnd)
			next := prefix + path + namespace.PastPath
			if ref, _, isDirectory := strings.Cut(path, "/"); isDirectory {
				refs = append(refs, ref)
				next, _ = table.Successor(prefix + ref + "/")
			}
			key, _ = c.Seek(next)
		}
	}
	return refs, true
}

// ReserveAddress records that an address hides files in a linked cluster. It does nothing if the address has plain
// files here, because a link must not take them from their readers.
func (c *State) ReserveAddress(tenant string, a release.Address) *messages.CommandResult {
	if c.IsAddress(tenant, a) || c.checkAddress(tenant, a) != nil {
		return nil
	}
	refused := c.CheckHolding(tenant, table.Bindings.Prefix, 1)
	if refused == nil {
		table.Bindings.Put(c, bindingName(tenant, a.Directory, reservedPrefix+a.Ref), &messages.BindingRow{Name: true})
	}
	return refused
}

// refOfBinding returns the ref whose address a saved binding reserves. It reports false for other kinds of binding.
func refOfBinding(saved string) (string, bool) {
	for _, prefix := range []string{branchRef(""), reservedPrefix, shortNamePrefix} {
		if ref, found := strings.CutPrefix(saved, prefix); found {
			return ref, true
		}
	}
	// Ids, names and tags are stored as they are. The other internal refs begin with "/", such as originRef.
	return saved, !strings.HasPrefix(saved, "/")
}

// CheckSavedBinding rejects a binding from a backup that would hide files.
func (c *State) CheckSavedBinding(tenant, dir string, b *messages.BackupBinding) *messages.CommandResult {
	// Such a path has no addresses. Bindings also exist for "/", and for the files of a mirrored commit.
	if model.CheckReleaseDirectory(dir) != nil {
		return nil
	}
	if b.Ref == originRef {
		return c.checkFirstRelease(tenant, dir, b.Row.GetOrigin() == messages.Origin_ORIGIN_MIRROR)
	}
	if ref, reserves := refOfBinding(b.Ref); reserves {
		return c.checkAddress(tenant, release.Address{Directory: dir, Ref: ref})
	}
	return nil
}

// BranchBinding returns the binding of a branch, as a backup has it.
func BranchBinding(branch string) *messages.BackupBinding {
	return &messages.BackupBinding{Ref: branchRef(branch), Row: &messages.BindingRow{Name: true}}
}

// MoveBinding adapts a saved binding to a restore from one directory into another, and reports whether it is needed
// there. A name, a tag or a branch only reserves its address, so that its release passes the checks of a new name.
func MoveBinding(b *messages.BackupBinding, from, to string) bool {
	ref, reserves := refOfBinding(b.Ref)
	switch {
	case !reserves:
		return b.Ref == originRef
	// The binding of a full id or an upstream commit is kept as it is, unless one directory contains the other:
	// CheckBindings rejects an id that an inner or outer directory has had.
	case model.IsReleaseID(ref) && ref == b.Ref:
		return !release.Overlap(from, to) // it would keep its release out of the old directory
	}
	b.Ref = reservedPrefix + ref
	b.Row = &messages.BindingRow{Name: true}
	return true
}
