package links

import (
	"context"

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
