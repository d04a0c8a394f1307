package links

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/access"
	"tiercel/cluster/link"
	"tiercel/messages"
)

// A directory that a link may not list is suspended: no path in it crosses, in either direction. The driver may be in
// the other cluster, so this cluster holds and resumes those paths itself (docs/design.md "Links").

const listDenied = "a bucket policy of this cluster denies listing the directory"

// unlistable returns the directories of a scope that the link may not list. One listing shows all paths below its
// prefix, so deeper directories need no check.
func (d denials) unlistable(scope *messages.LinkScope) link.Suspended {
	dirs := slices.Clone(scope.Prefixes)
	// A link of the whole tenant is checked for each bucket that has a policy.
	if slices.Contains(dirs, "/") {
		dirs = nil
		for _, bucket := range slices.Sorted(maps.Keys(d.policies)) {
			dirs = append(dirs, "/"+bucket+"/")
		}
	}
	return slices.DeleteFunc(dirs, func(dir string) bool { return !d.deny(access.List, dir) })
}

// queryFiles answers a query of FILES. The catalog skips suspended directories, so that neither the digest nor the end
// of the page depends on them.
func (s *Service) queryFiles(
	ctx context.Context, ref *messages.LinkRef, q *messages.LinkQuery,
) (*messages.LinkPage, error) {
	d, err := s.denials(ctx, ref)
	if err != nil {
		return nil, err
	}
	q = proto.CloneOf(q)
	// In a query of FILES, Paths are the directories to skip. Whatever the caller has put there is replaced.
	q.Paths = d.suspended
	page, err := s.cfg.Cluster.ReadLink(ctx, ref, q, false)
	if err != nil {
		return nil, err
	}
	return page, s.noteSkipped(ctx, ref, d.suspended.Between(q.After, cmp.Or(page.Next, q.Through)))
}

// noteSkipped queues directories that a walk could not compare. They are held until the link may list them.
func (s *Service) noteSkipped(ctx context.Context, ref *messages.LinkRef, dirs []string) error {
	for _, dir := range dirs {
		skipped := &messages.LinkEntries{Entries: []*messages.LinkEntry{{Path: dir, Withheld: true}}}
		change := &messages.ChangeLink{Ref: ref, Kind: &messages.ChangeLink_Enqueue{Enqueue: skipped}}
		if _, err := s.cfg.Cluster.ChangeLink(ctx, change); err != nil {
			return err
		}
	}
	return nil
}

// hideSuspended removes all that a page says about suspended paths.
func (s *Service) hideSuspended(
	ctx context.Context, ref *messages.LinkRef, d denials, q *messages.LinkQuery, page *messages.LinkPage,
) error {
	switch q.Of {
	case messages.LinkQuery_QUEUE:
		return s.holdSuspended(ctx, ref, d, page)
	case messages.LinkQuery_RELEASE:
		if slices.ContainsFunc(q.Paths, d.suspended.Has) {
			page.Entries = nil
			page.Next = ""
		}
		return nil
	default: // the caller has named the paths
		for i, e := range page.Entries {
			if d.suspended.Has(e.Path) {
				page.Entries[i] = &messages.LinkEntry{Path: e.Path, Withheld: true}
			}
		}
		return s.noteSkipped(ctx, ref, d.suspended.Around(page.Entries))
	}
}

// holdSuspended holds the suspended entries of a queue, and resumes those that are no longer suspended. It removes both
// from the page. A resumed entry starts again in its first queue, so that deletions wait for earlier files.
func (s *Service) holdSuspended(ctx context.Context, ref *messages.LinkRef, d denials, page *messages.LinkPage) error {
	var acks []*messages.LinkAck
	page.Entries = slices.DeleteFunc(page.Entries, func(e *messages.LinkEntry) bool {
		ack := &messages.LinkAck{Path: e.Path, Change: e.Pending.GetChange()}
		switch suspended, held := d.suspended.Has(e.Path), e.Pending.GetReason() == listDenied; {
		case suspended && held:
			return true
		case suspended:
			ack.Queue = messages.LinkQueue_LINK_HELD
			ack.Reason = listDenied
		// The entry stands for a directory that a walk has skipped (noteSkipped), and has nothing to send.
		case link.IsSkipped(e.Path):
			ack.Sent = true
		// An ordinary entry stays in the page. Any entry that gets past this case was suspended and is resumed: a
		// deletion in its own queue, and a file in LINK_FRESH, the zero value of ack.Queue.
		case !held:
			return false
		case !e.Present():
			ack.Queue = messages.LinkQueue_LINK_DELETED
		}
		acks = append(acks, ack)
		return true
	})
	for some := range slices.Chunk(acks, acksPerCommand) {
		ack := &messages.ChangeLink_Ack{Ack: &messages.LinkAcks{Acks: some}}
		if _, err := s.changeInSteps(ctx, &messages.ChangeLink{Ref: ref, Kind: ack}); err != nil {
			return err
		}
	}
	return nil
}

// dropSuspended removes suspended paths from a driver's enqueue or ack. The backlog would show whether they exist.
func (s *Service) dropSuspended(ctx context.Context, change *messages.ChangeLink) error {
	if change.GetEnqueue() == nil && change.GetAck() == nil {
		return nil
	}
	d, err := s.denials(ctx, change.Ref)
	if err != nil {
		return err
	}
	if ack := change.GetAck(); ack != nil {
		kept := slices.DeleteFunc(slices.Clone(ack.Acks), func(a *messages.LinkAck) bool {
			return d.suspended.Has(a.GetPath())
		})
		change.Kind = &messages.ChangeLink_Ack{Ack: &messages.LinkAcks{ReadUnixMs: ack.ReadUnixMs, Acks: kept}}
		return nil
	}
	found := change.GetEnqueue().Entries
	kept := slices.DeleteFunc(slices.Clone(found), func(e *messages.LinkEntry) bool {
		return e.GetWithheld() || d.suspended.Has(e.GetPath()) // only noteSkipped may queue a directory
	})
	change.Kind = &messages.ChangeLink_Enqueue{Enqueue: &messages.LinkEntries{Entries: kept}}
	return s.noteSkipped(ctx, change.Ref, d.suspended.Around(found))
}
