package links

import (
	"bytes"
	"cmp"
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/guard"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/license"
	"tiercel/cluster/link"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// maxCountedConflicts bounds the work of counting the conflicts of a link.
const maxCountedConflicts = 10_000

// ReadLink answers a query about a link. now is the master's wall clock in unix milliseconds. It returns not_found if
// there is no such link, and invalid_argument for paths outside of it.
func (c *State) ReadLink(ref *messages.LinkRef, q *messages.LinkQuery, now int64) (*messages.LinkPage, error) {
	c.BeginWork()
	site := &messages.LinkSite{
		Cluster: c.ClusterRow.GetClusterId(), Generation: c.ClusterRow.GetGeneration(), Origin: c.linkOrigin(),
		NowUnixMs: now, SentUntilUnixMs: now,
	}
	page := &messages.LinkPage{Site: site}
	if q.GetOf() == messages.LinkQuery_NAMES {
		page.Licensed = c.Grant().Deny(license.CrossDC) == nil
		for _, l := range c.Links {
			page.Names = append(page.Names, l.Row.Scope.Name)
		}
		return page, nil
	}
	l := c.linkNamed(ref)
	if l == nil {
		return nil, refusal.New("no_link").Err("link")
	}
	page.Link = proto.CloneOf(l.Row)
	site.Queues = page.Link.Queues
	site.Changes = l.Row.Changes
	site.DamagedAt = max(c.LostAt, c.DamagedAt)
	// No walk has ended under the present master, so this cluster may have lost changes that it received after that
	// time.
	if site.Unverified = l.Row.VerifiedOrigin != site.Origin; site.Unverified {
		site.ReceivedUntilUnixMs = l.Row.ReceivedUntilUnixMs
	}
	// The keys of a queue begin with the time of the oldest unsent change, so its first row is enough.
	for queue := range site.Queues {
		c.Ascend(l.queuePrefix(messages.LinkQueue(queue)), func(rest, _ string) bool {
			since, _ := table.ParseHex(rest[:16], 16)
			site.SentUntilUnixMs = min(site.SentUntilUnixMs, int64(since))
			return false
		})
	}
	// The master's clock has stepped back while paths were pending. Their times prove nothing, so none is claimed.
	if l.datesInDoubt(now) {
		site.SentUntilUnixMs = 0
	}
	defer c.dropIgnoredACLs(l.Row.Scope.Tenant, page)
	switch q.GetOf() {
	case messages.LinkQuery_QUEUE:
		c.readQueue(l, q, page)
	case messages.LinkQuery_MISSING:
		c.readMissing(l, q, page)
	case messages.LinkQuery_RELEASE:
		return page, c.readReleaseFiles(l, q, page)
	case messages.LinkQuery_FILES:
		c.readLinkedFiles(l, q, page)
	case messages.LinkQuery_PATHS, messages.LinkQuery_CONTENT:
		return page, c.readLinkedPaths(l, q, page)
	default:
		// A query of STATE. Only this kind counts the conflicts.
		c.Ascend(namespace.FileKey(l.Row.Scope.Tenant, link.ConflictsDir(l.Row.Scope.Name)), func(string, string) bool {
			site.Conflicts++
			return site.Conflicts < maxCountedConflicts && !c.Exhausted()
		})
	}
	return page, nil
}

// dropIgnoredACLs makes the files of a page private whose bucket ignores their public ACL. The other cluster does not
// get the bucket's settings, and would serve them to everybody.
func (c *State) dropIgnoredACLs(tenant string, page *messages.LinkPage) {
	for i, e := range page.Entries {
		if !e.GetRow().GetPublic() {
			continue
		}
		if guard.IgnoresPublicACLs(table.Buckets.Get(c, tenant+"\x00"+guard.BucketOf(release.UserPath(e.Path)))) {
			page.Entries[i] = proto.CloneOf(e)
			page.Entries[i].Row.Public = false
		}
	}
}

// readQueue fills a page with the oldest entries of a queue.
func (c *State) readQueue(l *End, q *messages.LinkQuery, page *messages.LinkPage) {
	prefix := l.queuePrefix(q.Queue)
	after := q.After
	writing := c.oldestWrite(l)
	limit := int(min(cmp.Or(q.Limit, link.MaxEntries), link.MaxEntries))
	size := 0
	content := uint64(0)
	for {
		key, path := c.Seek(prefix + after + "\x00")
		if !strings.HasPrefix(key, prefix) {
			return
		}
		// The work budget ends a page only after its first entry, so that the driver always advances.
		if len(page.Entries) == limit || size >= link.MaxPageBytes || (q.MostBytes != 0 && content >= q.MostBytes) ||
			(size > 0 && c.Exhausted()) {
			page.Next = after
			return
		}
		state := link.Portable(c.linkEntry(l, path))
		state.Pending = c.pendingAt(l, path)
		after = key[len(prefix):]
		// This deletion, and so each one after it, must wait for earlier writes; see oldestWrite.
		if q.Queue == messages.LinkQueue_LINK_DELETED && max(state.Pending.Change, l.Row.DeletionsAfter) > writing {
			return
		}
		if c.unfinishedRecord(l, path) {
			continue
		}
		if !state.Present() && state.Stamp.GetPublished() { // a floor travels only with its release
			state.Stamp = cmp.Or(c.deletedEntry(l, path).Stamp, state.Stamp)
		}
		// With the stamp of the deletion at the old path, the receiver can apply both halves of the move together.
		if from := state.Pending.MovedFrom; from != "" {
			state.MovedStamp = c.FileAt(l.tombstoneKey(from)).GetLinkStamp()
		}
		// If the address of a release, such as /llm@prod/, hides this file here, the receiver must reserve it, too.
		c.noteAddress(l, state)
		page.Entries = append(page.Entries, state)
		size += proto.Size(state)
		content += state.Pending.Bytes
	}
}

// oldestWrite returns the change number of the oldest unsent write. Later deletions wait for it: a client that stores
// a new checkpoint and then deletes the old one must not leave the other cluster with neither. They do not wait for
// held files, which may need the room that they free, nor for the first copy.
func (c *State) oldestWrite(l *End) uint64 {
	oldest := l.Row.Changes + 1
	for _, queue := range []messages.LinkQueue{
		messages.LinkQueue_LINK_FRESH, messages.LinkQueue_LINK_LARGE, messages.LinkQueue_LINK_HUGE,
	} {
		if key, path := c.Seek(l.queuePrefix(queue)); strings.HasPrefix(key, l.queuePrefix(queue)) {
			oldest = min(oldest, c.pendingAt(l, path).FirstChange)
		}
	}
	return oldest
}

func (c *State) readLinkedPaths(l *End, q *messages.LinkQuery, page *messages.LinkPage) error {
	for i, path := range q.Paths {
		if i >= link.MaxEntries || !link.Covers(l.Row.Scope, l.Row.Scope.Tenant, path) {
			return refusal.BadField("paths").Err("link")
		}
		state := c.linkEntry(l, path)
		if q.Of == messages.LinkQuery_PATHS {
			// A file that travels with its release is pending if that release's record is.
			brief(state).Pending = c.pendingAt(l, cmp.Or(c.carrierOf(l, state), path))
		}
		page.Entries = append(page.Entries, state)
	}
	return nil
}

// brief removes all but the size from the file of an entry, and all but size and id from its release.
func brief(state *messages.LinkEntry) *messages.LinkEntry {
	if state.Row != nil {
		state.Row = &messages.FileRow{SizeBytes: state.Row.SizeBytes}
	}
	if r := state.Release; r != nil {
		state.Release = &messages.Release{Key: r.Key, Parent: r.Parent, SizeBytes: r.SizeBytes}
	}
	return state
}

// readLinkedFiles fills half a page with files, so that the differences of two such pages fit into one. Two clusters
// get the same digest exactly if all these files are link.Equal. It skips the directories in q.Paths.
func (c *State) readLinkedFiles(l *End, q *messages.LinkQuery, page *messages.LinkPage) {
	var digest table.Multiset
	for after, size := q.After, 0; ; {
		path := c.nextLinkedPath(l.Row.Scope, q.Paths, after+"\x00")
		if path == "" || (q.Through != "" && path > q.Through) {
			break
		}
		if len(page.Entries) == link.MaxEntries/2 || size >= link.MaxPageBytes/2 || (size > 0 && c.Exhausted()) {
			page.Next = after
			break
		}
		state := brief(c.linkEntry(l, path))
		// A file without a stamp gets this cluster's origin, so it never looks equal to the other cluster's.
		digest.Add(path,
			fmt.Sprint(state.Stamp.GetTimeUs(), cmp.Or(state.Stamp.GetOrigin(), page.Site.Origin), state.Lost))
		page.Entries = append(page.Entries, state)
		after = path
		size += proto.Size(state)
	}
	// q.Digest is that of the other cluster's page. If they are equal, no entry needs to be compared.
	if page.Digest = digest.Bytes(); bytes.Equal(page.Digest, q.Digest) {
		page.Entries = nil
	}
}

// nextLinkedPath returns the first path of a file or a record that is at least from and not suspended, or "".
func (c *State) nextLinkedPath(scope *messages.LinkScope, suspended link.Suspended, from string) string {
	for {
		path := c.nextLinkedFile(scope, from)
		if record := c.nextLinkedRecord(scope, from); record != "" {
			path = min(cmp.Or(path, record), record)
		}
		prefix := suspended.PrefixOf(path)
		// prefix is "" if the path is not suspended. Otherwise continue after its directory.
		if !strings.HasSuffix(prefix, "/") {
			return path
		}
		from = pastDirectory(prefix)
	}
}

// nextLinkedFile returns the first path of a file in a scope that is at least from, or "".
func (c *State) nextLinkedFile(scope *messages.LinkScope, from string) string {
	for _, prefix := range scope.Prefixes {
		for from < pastDirectory(prefix) {
			key, _ := c.Seek(namespace.FileKey(scope.Tenant, "") + max(from, prefix))
			if !strings.HasPrefix(key, namespace.FileKey(scope.Tenant, prefix)) {
				break
			}
			path := key[len(namespace.FileKey(scope.Tenant, "")):]
			dir := link.Excluded(path)
			if dir == "" {
				return path
			}
			from = pastDirectory(dir)
		}
	}
	return ""
}

// pastDirectory returns the first string after all paths in a directory that ends with "/". "0" is the next character.
func pastDirectory(dir string) string { return dir[:len(dir)-1] + "0" }
