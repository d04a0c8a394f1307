package links

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/access"
	"tiercel/cluster/access/policy"
	"tiercel/cluster/release"
	"tiercel/messages"
)

const (
	readDenied   = "a bucket policy of the sending cluster denies reading it"
	changeDenied = "a bucket policy of the receiving cluster denies this change"
)

type callerKey struct{}

// WithCaller returns the context for the Serve of a call that a principal has sent. Policies can name it.
func WithCaller(ctx context.Context, principal string) context.Context {
	return context.WithValue(ctx, callerKey{}, principal)
}

// denials applies the Deny statements of this cluster's bucket policies to one call.
type denials struct {
	policies map[string]*policy.Policy
	names    []string
}

func (s *Service) denials(ctx context.Context, ref *messages.LinkRef) (d denials, err error) {
	d.names = []string{"link:" + ref.Name}
	if caller, served := ctx.Value(callerKey{}).(string); served {
		d.names = append(d.names, caller)
	}
	if s.cfg.Policies != nil {
		d.policies, err = s.cfg.Policies(ctx, ref.Tenant)
	}
	return d, err
}

func (d denials) deny(op *access.Operation, path string) bool {
	return len(d.policies) > 0 && path != "" && access.DeniesLink(d.policies, d.names, op, release.UserPath(path))
}

// denyRead reports whether the content at a path must stay in this cluster.
func (d denials) denyRead(path string) bool {
	if _, inRelease := release.Parse(path); inRelease {
		return d.deny(access.ReadVersion, path)
	}
	return d.deny(access.Read, path)
}

// denyChange reports whether an entry of the other cluster must not be applied.
func (d denials) denyChange(e *messages.LinkEntry) bool {
	place, inStore := release.Parse(e.GetPath())
	from := e.GetPending().GetMovedFrom()
	switch record := inStore && place.Kind != release.KindFile; {
	case d.denyRead(from) || d.deny(access.MoveFrom, from): // a rename needs no content, and could expose it
		return true
	case record && e.Present():
		return d.deny(access.Activate, place.Directory)
	case record:
		return d.deny(access.Destroy, place.Directory)
	case e.GetRow().GetPublic() && d.deny(access.WritePublic, e.Path):
		return true
	case e.GetRow() != nil:
		return d.deny(access.Write, e.Path)
	}
	return d.deny(access.Delete, e.GetPath())
}

// undeletable returns LinkEntry.undeletable for the record of a release.
func (d denials) undeletable(e *messages.LinkEntry) string {
	place, _ := release.Parse(e.Path)
	return release.DeepestDenied(place.Directory, func(dir string) bool { return d.deny(access.Destroy, dir) })
}

// query answers a driver's query, without the attributes of files and releases that the link may not read.
func (s *Service) query(ctx context.Context, ref *messages.LinkRef, q *messages.LinkQuery) (*messages.LinkPage, error) {
	page, err := s.cfg.Cluster.ReadLink(ctx, ref, q, false)
	if of := q.GetOf(); err != nil || len(page.GetEntries()) == 0 ||
		of == messages.LinkQuery_PATHS || of == messages.LinkQuery_FILES || of == messages.LinkQuery_MISSING {
		return page, err // these have no attributes
	}
	d, err := s.denials(ctx, ref)
	if err != nil || len(d.policies) == 0 {
		return page, err
	}
	page = proto.CloneOf(page)
	for i, e := range page.Entries {
		if denied, err := s.unreadable(ctx, ref, d, e); err != nil {
			return nil, err
		} else if denied {
			page.Entries[i] = &messages.LinkEntry{Path: e.Path, Pending: e.Pending, Withheld: true}
		}
	}
	return page, nil
}

// unreadable reports whether a policy denies reading the file of an entry, or a file of its release. The digest of a
// release would confirm a guess of that file.
func (s *Service) unreadable(
	ctx context.Context, ref *messages.LinkRef, d denials, e *messages.LinkEntry,
) (bool, error) {
	denied := func(f *messages.LinkEntry) bool { return f.Row != nil && d.denyRead(f.Path) }
	if place, _ := release.Parse(e.Path); e.Release == nil || !d.deny(access.ReadVersion, place.Directory) {
		return denied(e), nil
	}
	for after, more := "", true; more; more = after != "" {
		files := &messages.LinkQuery{Of: messages.LinkQuery_RELEASE, Paths: []string{e.Path}, After: after}
		page, err := s.cfg.Cluster.ReadLink(ctx, ref, files, false)
		if err != nil || slices.ContainsFunc(page.Entries, denied) {
			return true, err
		}
		after = page.Next
	}
	return false, nil
}
