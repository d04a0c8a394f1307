package links

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// maxCopyQueue is the number of queued files at which a walk waits for the sender that copies them.
const maxCopyQueue = 20_000

// walks compares all paths of both clusters whenever that is due, and queues the differences. The first walk is the
// initial copy. Heartbeats log how far it has come.
func (s *session) walks(ctx context.Context) error {
	for {
		own := s.ends[0].last.Load()
		peer := s.ends[1].last.Load()
		walk := s.walk.Load()
		queued := link.Queued(own.Site, messages.LinkQueue_LINK_COPY).Files +
			link.Queued(peer.Site, messages.LinkQueue_LINK_COPY).Files
		var err error
		switch next := link.NextWalk(walk, own.Link.Terms, own.Site, peer.Site); {
		// A first walk follows the creation of the link, or the recovery of a cluster. It measures the total for the
		// progress that the status shows.
		case next != nil && next.First:
			var total *messages.LinkBacklog
			total, err = s.measure(ctx, s.row.Scope)
			walk = next
			next.TotalBytes = total.GetBytes()
		// A later walk estimates its total from the previous one.
		case next != nil:
			next.TotalBytes = walk.CheckedBytes
			walk = next
		case walk.EndedUnixMs == 0 && queued < maxCopyQueue:
			walk = proto.CloneOf(walk)
			err = s.comparePage(ctx, walk)
		case !s.cfg.Env.Sleep(ctx, pollEvery):
			return nil
		}
		if err != nil {
			return err
		}
		s.walk.Store(walk)
	}
}

// comparePage advances a walk by one page. If the clusters agree, only a digest crosses the network.
func (s *session) comparePage(ctx context.Context, walk *messages.LinkWalk) error {
	own, err := s.ends[0].query(ctx, &messages.LinkQuery{Of: messages.LinkQuery_FILES, After: walk.After})
	if err != nil {
		return err
	}
	peer, err := s.ends[1].query(ctx, &messages.LinkQuery{
		Of: messages.LinkQuery_FILES, After: walk.After, Through: own.Next, Digest: own.Digest,
	})
	if err != nil {
		return err
	}
	// The peer has left its entries out, because they equal ours.
	if bytes.Equal(own.Digest, peer.Digest) {
		peer.Entries = own.Entries
	}
	// The peer's page may end before ours. Paths beyond the shorter page are compared in the next step.
	if walk.After = own.Next; peer.Next != "" {
		walk.After = peer.Next
	}
	pairs := map[string][2]*messages.LinkEntry{}
	for i, page := range []*messages.LinkPage{own, peer} {
		for _, entry := range page.Entries {
			if pair := pairs[entry.Path]; walk.After == "" || entry.Path <= walk.After {
				pair[i] = entry
				pairs[entry.Path] = pair
			}
		}
	}
	var unequal []string
	for _, path := range slices.Sorted(maps.Keys(pairs)) {
		pair := pairs[path]
		walk.CheckedFiles++
		walk.CheckedBytes += max(pair[0].GetRow().GetSizeBytes(), pair[1].GetRow().GetSizeBytes())
		if !link.Equal(pair[0], pair[1]) {
			unequal = append(unequal, path)
		}
	}
	if walk.After == "" {
		// 0 would mean that the walk is still in progress.
		walk.EndedUnixMs = max(own.Site.NowUnixMs, 1)
	}
	if len(unequal) == 0 {
		return nil
	}
	return s.repair(ctx, walk, unequal)
}

// repair queues each path in the cluster that has its newer state. It reads the paths again, now with their tombstones,
// and this cluster twice, so that a change on its way is not counted as a difference.
func (s *session) repair(ctx context.Context, walk *messages.LinkWalk, paths []string) error {
	var reads [3]*messages.LinkPage
	for i := range reads {
		var err error
		if reads[i], err = s.ends[i%2].query(ctx,
			&messages.LinkQuery{Of: messages.LinkQuery_PATHS, Paths: paths}); err != nil {
			return err
		}
	}
	var found [2][]*messages.LinkEntry
	for p, path := range paths {
		before := reads[0].Entries[p]
		pair := [2]*messages.LinkEntry{reads[2].Entries[p], reads[1].Entries[p]}
		// A withheld path is in a suspended directory, which its cluster has put in the held queue. In a cluster that
		// takes writes, that is enough. A switch of roles waits only for the queues of the source, so a path that a
		// target withholds must be queued in the source.
		skipped := (pair[0].GetWithheld() && link.Writable(reads[2].Link)) ||
			(pair[1].GetWithheld() && link.Writable(reads[1].Link))
		if skipped || link.Equal(pair[0], pair[1]) {
			continue
		}
		// One cluster has evicted the file, and the other still has that version. Queuing the path renews the tombstone
		// of the eviction. Otherwise it would be dropped, and a later walk would fetch the file again.
		if i := slices.IndexFunc(pair[:], (*messages.LinkEntry).GetEvicted); i >= 0 &&
			link.Compare(pair[0].Stamp, pair[1].Stamp) == 0 {
			found[i] = append(found[i], &messages.LinkEntry{Path: path}) // renews its tombstone
			continue
		}
		// A change that was pending, or made between the two reads, keeps its time, by which the link's lag is
		// measured. A path without a time counts as unsent since ever, so the copy is not reported as complete. A first
		// walk gives no times, because the other cluster may lack older changes of the path, too.
		var onItsWay [2]*messages.LinkPending
		if !walk.First {
			onItsWay = [2]*messages.LinkPending{cmp.Or(before.Pending, pair[0].Pending), pair[1].Pending}
			if onItsWay[0] == nil && !proto.Equal(before, pair[0]) {
				onItsWay[0] = &messages.LinkPending{SinceUnixMs: reads[0].Site.NowUnixMs}
			}
		}
		sent := false
		for i, e := range s.ends {
			if link.Sends(reads[2].Link, e.cluster, pair[i], pair[1-i]) {
				age := &messages.LinkPending{SinceUnixMs: onItsWay[i].GetSinceUnixMs()}
				found[i] = append(found[i], &messages.LinkEntry{Path: path, Pending: age})
				sent = true
			}
		}
		// Only a difference that no recent or pending change explains is reported to the operator.
		if proto.Equal(before, pair[0]) && pair[0].Pending == nil && pair[1].Pending == nil {
			walk.Differences++
			// Neither cluster sends the path, and not because its content is lost. It is a file that the target of a
			// one-way link had before the link, and stays where it is.
			if !sent && !pair[0].Lost && !pair[1].Lost {
				walk.OnlyInTarget++
			}
		}
	}
	for i, entries := range found {
		if err := s.enqueue(ctx, s.ends[i], entries); err != nil {
			return err
		}
	}
	return nil
}

// enqueue queues the paths that a walk has found. The record of a release is alone in its command: the catalog reads
// all files of the release for it, and refuses a command with two records.
func (s *session) enqueue(ctx context.Context, e *end, entries []*messages.LinkEntry) error {
	for len(entries) > 0 {
		n := slices.IndexFunc(entries, func(in *messages.LinkEntry) bool { return model.InReleasesDir(in.Path) })
		if n < 0 {
			n = len(entries)
		}
		// Send the paths before the next record, or that record alone if it is first.
		n = max(n, 1)
		enqueue := &messages.ChangeLink_Enqueue{Enqueue: &messages.LinkEntries{Entries: entries[:n]}}
		if _, err := s.complete(ctx, e, &messages.ChangeLink{Kind: enqueue}); err != nil {
			return err
		}
		entries = entries[n:]
	}
	return nil
}

// measure adds up this cluster's files in a scope.
func (s *Service) measure(ctx context.Context, scope *messages.LinkScope) (*messages.LinkBacklog, error) {
	total := &messages.LinkBacklog{}
	for _, prefix := range scope.Prefixes {
		err := s.eachFile(ctx, scope.Tenant, prefix, func(f *messages.ListedFile) {
			if link.Covers(scope, scope.Tenant, f.Path) {
				total.Files++
				total.Bytes += f.Row.SizeBytes
			}
		})
		if err != nil {
			return nil, err
		}
	}
	return total, nil
}

// eachFile visits this cluster's files below a prefix in byte order.
func (s *Service) eachFile(ctx context.Context, tenant, prefix string, visit func(*messages.ListedFile)) error {
	for after, more := "", true; more; more = after != "" {
		page, err := s.cfg.Cluster.List(ctx, &messages.List{
			Header: &messages.Header{CheckedOnly: true}, Tenant: tenant, Prefix: prefix, After: after,
		})
		if err != nil {
			return err
		}
		for _, f := range page.Files {
			visit(f)
		}
		after = page.Next
	}
	return nil
}
