package links

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/access"
	"tiercel/cluster/access/policy"
	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/httpapi/api"
	"tiercel/internal/trust/permit"
	"tiercel/messages"
)

const (
	readDenied   = "a bucket policy of the sending cluster denies reading it or its tags"
	changeDenied = "a bucket policy of the receiving cluster denies this change"
)

type callerKey struct{}

// WithCaller returns the context for the Serve of a call that a principal has sent. Policies can name
// caller.Principal, and the records of watched reads have the fields of caller.
func WithCaller(ctx context.Context, caller api.AuditRecord) context.Context {
	return context.WithValue(ctx, callerKey{}, caller)
}

// denials applies the Deny statements of this cluster's bucket policies to one call.
type denials struct {
	policies  map[string]*policy.Policy
	names     []string
	suspended link.Suspended
}

// policiesOf returns the denials of a link without its suspended directories.
func (s *Service) policiesOf(ctx context.Context, ref *messages.LinkRef) (d denials, err error) {
	d.names = []string{"link:" + ref.Name}
	if caller, served := ctx.Value(callerKey{}).(api.AuditRecord); served {
		d.names = append(d.names, caller.Principal)
	}
	if s.cfg.Policies != nil {
		d.policies, err = s.cfg.Policies(ctx, ref.Tenant)
	}
	return d, err
}

// denials is policiesOf with the suspended directories. It reads the link's scope only if the tenant has policies.
func (s *Service) denials(ctx context.Context, ref *messages.LinkRef) (denials, error) {
	d, err := s.policiesOf(ctx, ref)
	if err != nil || len(d.policies) == 0 {
		return d, err
	}
	page, err := s.cfg.Cluster.ReadLink(ctx, ref, &messages.LinkQuery{Of: messages.LinkQuery_PATHS}, false)
	if err == nil {
		d.suspended = d.unlistable(page.Link.Scope)
	}
	return d, err
}

func (d denials) deny(op *access.Operation, path string) bool {
	// The path is empty if the caller passes the old path of an entry that was not renamed.
	return len(d.policies) > 0 && path != "" &&
		(d.suspended.Has(path) || access.DeniesLink(d.policies, d.names, op, release.UserPath(path)))
}

// denyRead reports whether the file at a path must stay in this cluster. Like a copy, it would take its tags along.
func (d denials) denyRead(path string) bool {
	// A release keeps earlier content, so a Deny on reading versions applies to its files, too.
	if _, inRelease := release.Parse(path); inRelease {
		return d.deny(access.CopyVersion, path)
	}
	return d.deny(access.CopyFrom, path)
}

// authorizeRead reports whether the link may read the content at a path, and records that if the path is watched.
func (s *Service) authorizeRead(ctx context.Context, ref *messages.LinkRef, d denials, path string) (bool, error) {
	use := permit.Use{Tenant: ref.Tenant, Path: path, Actions: model.ActionRead, Allowed: !d.denyRead(path)}
	_, err := s.cfg.Uses.Issue(use, func() api.AuditRecord {
		by, served := ctx.Value(callerKey{}).(api.AuditRecord)
		if !served {
			by = api.AuditRecord{At: s.cfg.Env.Now().UTC(), Name: "node", Route: "link"}
		}
		by.Affected = ref.Tenant
		by.Detail = "link " + ref.Name
		return by
	})
	return use.Allowed, err
}

// isDenied reports whether a policy keeps an entry of the other cluster from being applied.
func (s *Service) isDenied(ctx context.Context, ref *messages.LinkRef, d denials, e *messages.LinkEntry) (bool, error) {
	if d.denyChange(e) {
		return true, nil
	}
	if place, inStore := release.Parse(e.GetPath()); inStore && place.Kind != release.KindFile {
		if !e.Present() || !d.deny(access.RemoveTags, place.Directory) {
			return false, nil
		}
		return s.hasProtectedTags(ctx, ref.Tenant, d, place.Directory)
	}
	if row := e.GetRow(); row == nil || row.Meta[model.MetaTags] != "" || !d.deny(access.RemoveTags, e.Path) {
		return false, nil
	}
	// An entry for the version that is here already replaces its tags in place.
	local, err := s.cfg.Cluster.Stat(ctx, ref.Tenant, e.Path, false)
	if model.CodeOf(err) == model.CodeNotFound {
		return false, nil
	}
	tagged := local.GetRow().GetMeta()[model.MetaTags] != ""
	return tagged && link.SameVersion(local.Row, e.Stamp, e.Row.ModifiedUnixMs), err
}

// hasProtectedTags reports whether a directory has a plain file with tags that the link may not remove. An activation
// would give that file the tags of the release.
func (s *Service) hasProtectedTags(ctx context.Context, tenant string, d denials, dir string) (bool, error) {
	protected := func(f *messages.ListedFile) bool {
		return f.Row.GetMeta()[model.MetaTags] != "" && d.deny(access.RemoveTags, f.Path)
	}
	for after, more := "", true; more; more = after != "" {
		page, err := s.cfg.Cluster.List(ctx,
			&messages.List{Tenant: tenant, Prefix: dir, After: after, Limit: model.MaxListLimit})
		if err != nil || slices.ContainsFunc(page.Files, protected) {
			return true, err
		}
		after = page.Next
	}
	return false, nil
}

// denyChange is the part of isDenied that depends only on the entry.
func (d denials) denyChange(e *messages.LinkEntry) bool {
	place, inStore := release.Parse(e.GetPath())
	from := e.GetPending().GetMovedFrom()
	// reserves means that in the other cluster the address of a release, such as /models/llm@prod/, hides this file.
	address, reserves := link.HiddenAt(e)
	switch record := inStore && place.Kind != release.KindFile; {
	case reserves && (d.deny(access.Activate, address.Directory) || d.deny(access.Write, address.Prefix())):
		return true // as a release would, the entry takes the whole address from S3
	case d.denyRead(from) || d.deny(access.MoveFrom, from): // a rename needs no content, and could expose it
		return true
	// The record of a release can write and delete any file of its directory, by an activation. A record that is not
	// present deletes the release.
	case record && e.Present():
		return d.deny(access.Activate, place.Directory)
	case record:
		return d.deny(access.Destroy, place.Directory)
	case e.GetRow().GetPublic() && d.deny(access.WritePublic, e.Path),
		e.GetRow().GetMeta()[model.MetaTags] != "" && d.deny(access.SetTags, e.Path),
		e.GetRow().GetLock().GetMode() != 0 && d.deny(access.SetRetention, e.Path),
		e.GetRow().GetLock().GetLegalHold() && d.deny(access.SetLegalHold, e.Path):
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

// query answers a driver's query. It leaves out the paths that the link may not list, and the attributes of files and
// releases that it may not read.
func (s *Service) query(ctx context.Context, ref *messages.LinkRef, q *messages.LinkQuery) (*messages.LinkPage, error) {
	if q.GetOf() == messages.LinkQuery_FILES {
		return s.queryFiles(ctx, ref, q)
	}
	page, err := s.cfg.Cluster.ReadLink(ctx, ref, q, false)
	if err != nil || (len(page.GetEntries()) == 0 && page.GetNext() == "") ||
		q.GetOf() == messages.LinkQuery_MISSING { // the other cluster has offered those
		return page, err
	}
	d, err := s.denials(ctx, ref)
	if err != nil {
		return nil, err
	}
	if q.Of == messages.LinkQuery_QUEUE && len(d.suspended.Around(page.Entries)) > 0 {
		// With limits of its choice, the caller could measure suspended entries by where the page ends.
		q = &messages.LinkQuery{Of: q.Of, Queue: q.Queue, After: q.After}
		if page, err = s.cfg.Cluster.ReadLink(ctx, ref, q, false); err != nil {
			return nil, err
		}
	}
	page = &messages.LinkPage{Link: page.Link, Site: page.Site, Next: page.Next, Entries: slices.Clone(page.Entries)}
	if err := s.hideSuspended(ctx, ref, d, q, page); err != nil || len(d.policies) == 0 {
		return page, err
	}
	for i, e := range page.Entries {
		// The old path of a renamed file would reveal a name in a directory that the link may not list.
		if d.deny(access.List, e.Pending.GetMovedFrom()) {
			e = proto.CloneOf(e)
			page.Entries[i] = e
			e.Pending.MovedFrom = ""
			e.MovedStamp = nil
		}
		if q.Of == messages.LinkQuery_PATHS { // it has no more than a listing
			continue
		}
		if denied, err := s.unreadable(ctx, ref, d, e); err != nil {
			return nil, err
		} else if denied {
			page.Entries[i] = &messages.LinkEntry{Path: e.Path, Pending: e.Pending, Withheld: true}
		}
	}
	return page, nil
}

// unreadable reports whether a policy denies reading the file of an entry, or a file of its release. The record must
// then be withheld, too, because its digest would confirm a guess of that file.
func (s *Service) unreadable(
	ctx context.Context, ref *messages.LinkRef, d denials, e *messages.LinkEntry,
) (bool, error) {
	denied := func(f *messages.LinkEntry) bool { return f.Row != nil && d.denyRead(f.Path) }
	// For a directory, deny reports whether a Deny can apply anywhere in it. Only then are the files of a release
	// checked one by one.
	if place, _ := release.Parse(e.Path); e.Release == nil || !d.deny(access.CopyVersion, place.Directory) {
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
