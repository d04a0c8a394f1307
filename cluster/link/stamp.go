package link

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"tiercel/cluster/lock"
	"tiercel/cluster/release"
	"tiercel/messages"
)

const (
	// maxSeen bounds LinkStamp.seen. A change that has dropped out of it is kept as a conflict, even if it is not one.
	maxSeen = 8
	// maxCount keeps the counters that a peer sends far from overflowing.
	maxCount = 1 << 62
	// maxSkewMs is how far the clocks of two clusters may differ before a stamp counts as lying in the future.
	maxSkewMs = 60_000
	// cycle bounds the step from a stamp in the future to the next one: 72 minutes of stamp time, for 50 real days.
	cycle = 1 << 32
)

// Origin returns the origin of the changes that a cluster makes under its present master. A cluster that has forgotten
// changes has a new master, so what it writes then never claims to know them.
func Origin(c *messages.ClusterRow) uint64 {
	return xxhash.Sum64(fmt.Appendln(nil, c.GetClusterId(), c.GetGeneration(), c.GetTerm(), c.GetMasterSinceUnixMs()))
}

// Compare orders two changes of a path; the greater one wins in both clusters. A nil stamp is the lowest.
func Compare(a, b *messages.LinkStamp) int {
	return cmp.Or(
		cmp.Compare(a.GetEpoch(), b.GetEpoch()),
		cmp.Compare(a.GetTimeUs(), b.GetTimeUs()),
		cmp.Compare(a.GetOrigin(), b.GetOrigin()),
	)
}

// Next returns the stamp of a local change that replaces another, which may be nil. It is greater than that one
// whatever the clocks show. Each path has a separate hybrid logical clock (Kulkarni et al., "Logical Physical
// Clocks", 2014), so a wrong time does not spread to other paths.
func Next(row *messages.LinkRow, replaced *messages.LinkStamp, origin uint64, unixMs int64) *messages.LinkStamp {
	stamp := &messages.LinkStamp{
		Link: row.Scope.Id, Epoch: max(row.Terms.Role.Epoch, replaced.GetEpoch()), Origin: origin,
		TimeUs: timeAfter(replaced, unixMs),
	}
	if replaced != nil {
		// A change knows all earlier ones of the same origin, so those need no entry.
		seen := append([]*messages.LinkStamp_Seen{{Origin: replaced.Origin, TimeUs: replaced.TimeUs}}, replaced.Seen...)
		seen = slices.DeleteFunc(seen, func(s *messages.LinkStamp_Seen) bool { return s.Origin == origin })
		stamp.Seen = seen[:min(len(seen), maxSeen)]
	}
	return stamp
}

// timeAfter returns the time of a change that replaces another, which may be nil. After a stamp in the future, adding
// 1 would order two concurrent changes by chance. So it returns the next time that equals the wall clock's
// milliseconds modulo cycle: the later change gets the greater time, and every version of Compare agrees.
func timeAfter(replaced *messages.LinkStamp, unixMs int64) uint64 {
	now := Micros(unixMs)
	last := replaced.GetTimeUs()
	// A step of almost a whole cycle means that this clock is slightly behind the one that made the last stamp. The
	// time then grows by just 1.
	if step := (now/1000 - last) % cycle; InFuture(replaced, unixMs) && step < cycle-maxSkewMs {
		return last + max(step, 1)
	}
	return max(now, last+1)
}

// InFuture reports whether a stamp, which may be nil, is further ahead of a wall clock than clocks normally differ.
func InFuture(s *messages.LinkStamp, unixMs int64) bool {
	return s.GetTimeUs() > Micros(unixMs)+maxSkewMs*1000
}

// SteppedBack reports whether a clock is further behind an earlier reading than the clocks of masters normally differ.
func SteppedBack(earlierUnixMs, unixMs int64) bool { return earlierUnixMs > unixMs+maxSkewMs }

// Micros returns the time of a stamp for a wall clock, which may show anything.
func Micros(unixMs int64) uint64 { return uint64(min(max(unixMs, 1), 1<<50)) * 1000 }

// Knew reports whether a change was made with knowledge of an older one, which may be nil.
func Knew(newer, older *messages.LinkStamp) bool {
	return older != nil &&
		(newer.Origin == older.Origin || slices.ContainsFunc(newer.Seen, func(s *messages.LinkStamp_Seen) bool {
			return s.Origin == older.Origin && s.TimeUs >= older.TimeUs
		}))
}

// ValidStamp reports whether a stamp from the other cluster can be stored.
func ValidStamp(s *messages.LinkStamp, link uint64) bool {
	return s.GetLink() == link && s.GetTimeUs() != 0 && max(s.TimeUs, s.Epoch) < maxCount && len(s.Seen) <= maxSeen
}

// Replaces reports whether a change of the other cluster takes the place of the local state of its path. A
// file of a deleted release arrives with the plain stamp of its activation. If that release never arrived, the path is
// absent here under the same activation.
func Replaces(incoming *messages.LinkStamp, local *messages.LinkEntry) bool {
	order := Compare(incoming, local.Stamp)
	neverArrived := !local.Present() && !local.Evicted && local.Stamp.GetPublished() && !incoming.GetPublished()
	// The same change is accepted again if its content is lost here, or never came.
	return order > 0 || (order == 0 && (local.Lost || neverArrived))
}

// Conflicts reports whether a change replaces a local file that it did not know of, and that has other content. The
// file must be kept. Equal files from before the link are no conflict: somebody has copied them.
func Conflicts(incoming, local *messages.LinkEntry) bool {
	// Epoch 0 stands for a file from before the link.
	copied := incoming.Stamp.Epoch == 0 && local.Stamp.GetEpoch() == 0 && messages.EqualContent(incoming.Row, local.Row)
	return local.Row != nil && !Knew(incoming.Stamp, local.Stamp) && !copied && !HasContent(local.Row, incoming)
}

// HasContent reports whether a local file, which may be nil, has the bytes of an incoming one. A stamp's Content is an
// id of the bytes that survives renames and changes of tier; 0 means unknown.
func HasContent(local *messages.FileRow, incoming *messages.LinkEntry) bool {
	content := local.GetLinkStamp().GetContent()
	return content != 0 && content == incoming.Stamp.GetContent() && !messages.Differ(local, incoming.Row)
}

// SameVersion reports whether a file with this stamp and time differs from a local one only in tier or tags.
func SameVersion(local *messages.FileRow, stamp *messages.LinkStamp, modifiedUnixMs int64) bool {
	return stamp.GetContent() != 0 && stamp.Content == local.GetLinkStamp().GetContent() &&
		modifiedUnixMs == local.ModifiedUnixMs
}

// Overtaken reports whether a file is being deleted that the link was too slow to send. p is its pending row, or nil. A
// small file that is deleted within two seconds is taken for a temporary one.
//
// Deletions are sent only after the files that were written before them. If such a file is deleted unsent, as when a
// newer checkpoint supersedes it, the catalog makes those deletions wait for the files written since.
func Overtaken(p *messages.LinkPending, unixMs int64) bool {
	// The queues up to LINK_HUGE have new writes, as opposed to held files, deletions and the finds of a walk.
	return p != nil && p.Queue <= messages.LinkQueue_LINK_HUGE &&
		(p.Queue != messages.LinkQueue_LINK_FRESH || p.Bytes > 1<<20 || unixMs-p.SinceUnixMs > 2000)
}

// ForLargeFiles reports whether a queue takes the large files of the fresh queue.
func ForLargeFiles(queue messages.LinkQueue) bool {
	return queue == messages.LinkQueue_LINK_LARGE || queue == messages.LinkQueue_LINK_HUGE
}

// KeepsQueue reports whether a write leaves a path in its queue. p is its pending row, or nil. A large file returns to
// the fresh queue only at its first overwrite, or a busy file would always be gone before its sender reads the queue.
func KeepsQueue(p *messages.LinkPending) bool {
	// The two counters differ if the path has changed more than once since it was last sent.
	return ForLargeFiles(p.GetQueue()) && p.FirstChange != p.Change
}

// Equal reports whether two clusters have the same state of a path. A deletion equals a path that never had a file.
func Equal(a, b *messages.LinkEntry) bool {
	if !a.Present() || !b.Present() {
		return a.Present() == b.Present()
	}
	// Files without stamps are from before the link, and nothing shows that they are the same. If only one side has
	// lost its content, that is a difference, so that the other side resends the file.
	return a.Stamp != nil && Compare(a.Stamp, b.Stamp) == 0 && a.Lost == b.Lost
}

// Sends reports whether a cluster queues a path on which a walk found a difference. Only a file or a tombstone is sent,
// so absence never deletes. A file that the target of a one-way link had before the link stays where it is.
func Sends(row *messages.LinkRow, cluster string, own, other *messages.LinkEntry) bool {
	if own.Stamp != nil {
		// Lost or evicted content cannot be sent, and must not look like a deletion. With Plain, Replaces recognizes a
		// file whose release never arrived there.
		return !own.Lost && !own.Evicted && Replaces(Plain(own.Stamp), other)
	}
	// The file is from before the link. The Founder is the cluster in which the link was added, and sends its old files
	// even if it has become the target since.
	return own.Present() && other.Stamp == nil &&
		(row.Scope.TwoWay || cluster == row.Scope.Founder || cluster == row.Terms.Role.Source)
}

// Attributes returns the write that stores the file of an entry in the other cluster.
func Attributes(tenant string, in *messages.LinkEntry) *messages.FileAttributes {
	row := in.Row
	return &messages.FileAttributes{
		Tenant: tenant, Path: in.Path, Tier: row.Tier, TierAsked: row.TierAsked, ContentType: row.ContentType,
		Meta: row.Meta, Lock: lock.Portable(row.Lock), Digests: row.Digests, Public: row.Public,
		Encryption: row.Encryption,
		SizeBytes:  row.SizeBytes, Crc32C: row.Crc32C, ModifiedUnixMs: row.ModifiedUnixMs, LinkStamp: in.Stamp,
	}
}

// Portable returns an entry without the fields that only its own cluster can use, such as the extents of its file.
func Portable(e *messages.LinkEntry) *messages.LinkEntry {
	out := &messages.LinkEntry{Path: e.Path, Stamp: e.Stamp, Lost: e.Lost, Pending: e.Pending}
	if e.Release != nil {
		out.Release = release.Record(e.Release)
	}
	if row := e.Row; row != nil {
		out.Row = &messages.FileRow{
			Tier: row.Tier, TierAsked: row.TierAsked, ContentType: row.ContentType, Meta: row.Meta,
			SizeBytes: row.SizeBytes, Crc32C: row.Crc32C, ModifiedUnixMs: row.ModifiedUnixMs,
			Lock: lock.Portable(row.Lock), Digests: row.Digests, Public: row.Public,
			Encryption: messages.StoredEncryption(row.Encryption.Request()),
		}
		if row.NeedsCustomerKey() && row.SizeBytes > 0 { // the content never follows, and checksums confirm a guess
			out.Row.Crc32C = 0
			out.Row.Digests = nil
		}
	}
	return out
}
