package release

import (
	"slices"
	"strings"

	"tiercel/messages"
)

// Using a name or tag again needs the right to delete the release that had it. A linked cluster can have had a name
// that this one has never seen. So a record states what the author of each of its refs may delete, and the receiver
// judges the ref as if that author had sent it there (invariant 26).
//
// That right is stored as the deepest directory, at or above the release's own, in which the author may not delete
// releases. It is a prefix of Release.Directory, so only its length is kept. Shorter means more rights, and 0 means no
// restriction.

// Names returns the name, the tags and the branches of a release.
func Names(r *messages.Release) []string { return append(Refs(r), r.Name) }

// Undeletable returns the deepest directory whose releases the author of a ref may not delete, or "".
func Undeletable(r *messages.Release, ref string) string {
	return r.Directory[:min(uint32(len(r.Directory)), r.Undeletable[ref])]
}

// EditorUndeletable is Undeletable for the principal that has last changed or activated a release.
func EditorUndeletable(r *messages.Release) string {
	return r.Directory[:min(uint32(len(r.Directory)), r.EditorUndeletable)]
}

// SetEditor records the rights of the principal that changes a release. Call it before the change queues the record for
// its link.
func SetEditor(r *messages.Release, undeletable string) {
	r.EditorUndeletable = uint32(len(undeletable))
}

// DeepestDenied returns the deepest directory at or above dir, except the root, that is denied, or "".
func DeepestDenied(dir string, denied func(dir string) bool) string {
	for ; len(dir) > 1; dir = dir[:strings.LastIndexByte(dir[:len(dir)-1], '/')+1] {
		if denied(dir) {
			return dir
		}
	}
	return ""
}

// Restrict records that refs of a release must not displace releases of dir, which is at or above its own, or empty.
func Restrict(r *messages.Release, dir string, refs ...string) {
	if dir == "" {
		return
	}
	if r.Undeletable == nil {
		r.Undeletable = map[string]uint32{}
	}
	for _, ref := range refs {
		r.Undeletable[ref] = max(r.Undeletable[ref], uint32(len(dir)))
	}
}

// SetAuthor records the rights of the principal that gives a ref to a release. Call it before the ref is added: if the
// release has the ref already, the author with more rights counts. undeletable is as in Undeletable.
func SetAuthor(r *messages.Release, ref, undeletable string) {
	if !slices.Contains(Names(r), ref) || len(undeletable) < len(Undeletable(r, ref)) {
		delete(r.Undeletable, ref)
		Restrict(r, undeletable, ref)
	}
}

// storedRights returns the entries of Release.undeletable for the refs that a release still has.
func storedRights(r *messages.Release) map[string]uint32 {
	if len(r.Undeletable) == 0 {
		return nil
	}
	rights := map[string]uint32{}
	for _, ref := range Names(r) {
		if length := r.Undeletable[ref]; length > 0 {
			rights[ref] = length
		}
	}
	return rights
}
