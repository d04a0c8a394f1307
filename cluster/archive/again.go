package archive

import (
	"maps"

	"google.golang.org/protobuf/proto"

	"tiercel/messages"
)

// Gap is a part of the log that the cluster lost because too many voters forgot it. A node that returns later may still
// have the commits of that part.
type Gap struct {
	From uint64 // first index at which the two logs differ
	// Common is the index below which a file's version is known to be in both logs; 0 if unknown.
	Common    uint64
	RemovedAt uint64 // no file of the cluster was deleted or renamed after this index
}

// ReplayAction is the action that replays a change from the lost part.
type ReplayAction uint8

// The actions for a file.
const (
	Leave   ReplayAction = iota // nothing to do
	Create                      // store it at its path, which is unused
	Replace                     // overwrite the current file, as the lost part did
	Aside                       // store it under LostFound: the path has changed since
	Remove                      // it was deleted or renamed in the lost part, and has not changed since
	Report                      // report it: the lost part may have deleted or renamed it
)

// Store decides how to restore kept, a file from the lost part. now is the current file at its path, or nil. If sure is
// false, the file may never have been acknowledged, so it replaces nothing.
func (g Gap) Store(kept, now *messages.FileRow, sure bool) ReplayAction {
	switch untouched := now != nil && now.LogIndex() < g.Common; {
	case kept.LogIndex() < min(g.Common, g.From) && !g.lostEarly(kept, now): // Common may be greater than From
		return Leave // the cluster had this version, so any difference is a client's later change
	// untouched means that no client has written the path since the logs diverged. If the content is the same, only
	// other attributes are left to replay, and only where Replace would be allowed.
	case Identical(now, kept) && (!sure || !untouched || sameAttributes(now, kept)):
		return Leave
	case untouched && sure:
		return Replace
	// The path is free, and no client can have deleted the file. Otherwise Create might undo a deletion.
	case now == nil && g.RemovedAt < min(g.From, kept.LogIndex()):
		return Create
	}
	return Aside
}

// Margin is how many entries before Gap.From may be lost, too. From is the index of a MasterStarted, and a new master
// logs a few entries before that.
const Margin = 8

// lostEarly reports whether a version within the Margin may be missing from the cluster's log. If a client
// may have deleted it instead, Store returns Aside.
func (g Gap) lostEarly(kept, now *messages.FileRow) bool {
	// The cluster has an older version at the path, or none: the LogIndex of a nil row is 0.
	return kept.LogIndex()+Margin >= g.From && now.LogIndex() < kept.LogIndex()
}

// Missing returns the action for a current file that did not exist at the end of the lost part.
func (g Gap) Missing(now *messages.FileRow) ReplayAction {
	switch {
	// Below Common, both logs had this version, so the lost part has removed it. Between Common and From, that is
	// uncertain. A later version was written by the cluster after the logs diverged.
	case now.LogIndex() < g.Common:
		return Remove
	case now.LogIndex() < g.From:
		return Report
	}
	return Leave
}

func sameAttributes(a, b *messages.FileRow) bool {
	return a.ContentType == b.ContentType && a.TierAsked == b.TierAsked && a.Public == b.Public &&
		maps.Equal(a.Meta, b.Meta) && proto.Equal(a.Digests, b.Digests)
}
