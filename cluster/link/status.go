package link

import (
	"cmp"
	"time"

	"tiercel/messages"
)

// The states of a link. The first that applies is shown.
const (
	StatePaused       = "paused"
	StateDisconnected = "disconnected"
	StateSwitching    = "switching"
	StateHeld         = "held"    // some files cannot be sent; the others are
	StateCopying      = "copying" // the first copy is not complete
	StateSyncing      = "syncing" // changes are on their way
	StateComparing    = "comparing"
	StateInSync       = "in_sync"
)

// The roles of a cluster in a link.
const (
	RoleSource = "source"
	RoleTarget = "target"
	RolePeer   = "peer" // of a two-way link
)

const (
	// ReportEvery is the longest pause between two reports of a link that is connected.
	ReportEvery = 3 * time.Second
	// silentAfter is the age of its report at which a link counts as disconnected.
	silentAfter = 10 * time.Second
)

// Backlog returns what the sites have not sent yet, in all queues.
func Backlog(sites ...*messages.LinkSite) *messages.LinkBacklog {
	sum := &messages.LinkBacklog{}
	for _, site := range sites {
		for _, q := range site.GetQueues() {
			sum.Files += q.Files
			sum.Bytes += q.Bytes
		}
	}
	return sum
}

// Queued returns the size of one queue of a site, which may be nil.
func Queued(site *messages.LinkSite, queue messages.LinkQueue) *messages.LinkBacklog {
	if int(queue) >= len(site.GetQueues()) {
		return &messages.LinkBacklog{}
	}
	return site.Queues[queue]
}

// ReceivedUntil returns the time before which all changes of the peer had arrived at a report, or 0. If the peer's
// clock was far ahead of this cluster's, either may be wrong, so it returns the time by the clock that is behind.
func ReceivedUntil(report *messages.LinkReport) int64 {
	until := report.Peer.GetSentUntilUnixMs()
	now := report.Peer.GetNowUnixMs()
	if SteppedBack(now, report.AtUnixMs) {
		return max(0, until-(now-report.AtUnixMs))
	}
	return until
}

// Status describes a link from a cluster's own end and from the report in its row. Each duration is measured on one
// clock, so the clocks of the clusters need not agree.
func Status(row *messages.LinkRow, own *messages.LinkSite) *messages.LinkStatus {
	peer := row.Report.Peer
	walk := row.Report.Walk
	s := &messages.LinkStatus{
		Link: row, Role: RolePeer, Error: row.Report.Error, Backlog: Backlog(own, peer),
		Conflicts: own.Conflicts + peer.GetConflicts(),
		Held:      Queued(own, messages.LinkQueue_LINK_HELD).Files + Queued(peer, messages.LinkQueue_LINK_HELD).Files,
		Comparing: walk.GetEndedUnixMs() == 0 || NextWalk(walk, row.Terms, own, peer) != nil,
	}
	// The age is negative after the clock has stepped back. A report that far in the future proves no contact either.
	age := own.NowUnixMs - row.Report.AtUnixMs
	if s.Error == "" && max(age, -age) > silentAfter.Milliseconds() {
		s.Error = "there has been no contact with the other cluster for " +
			(time.Duration(max(age, -age)/1000) * time.Second).String()
	}
	// SentUntil is the time before which a site has no unsent change.
	outgoing := own.NowUnixMs - own.SentUntilUnixMs
	incoming := peer.GetNowUnixMs() - peer.GetSentUntilUnixMs()
	if s.Error != "" { // it may have taken writes since
		incoming += age
	}
	lag := max(outgoing, incoming)
	s.CompleteUntilUnixMs = min(own.SentUntilUnixMs, ReceivedUntil(row.Report))
	// The direction from a target counts only while that may have changes from the time when it was the source.
	role := row.Terms.Role
	// After a promotion, only a finished walk in the new epoch shows that all such changes were queued.
	settled := !role.Promoted || (walk.GetEpoch() == role.Epoch && walk.GetEndedUnixMs() != 0)
	switch {
	case row.Scope.TwoWay:
	case role.Source == own.Cluster:
		if s.Role = RoleSource; settled && Backlog(peer).Files == 0 {
			s.CompleteUntilUnixMs = own.SentUntilUnixMs
			lag = outgoing
		}
	default:
		if s.Role = RoleTarget; Backlog(own).Files == 0 {
			s.CompleteUntilUnixMs = ReceivedUntil(row.Report)
			lag = incoming
		}
	}
	for _, site := range []*messages.LinkSite{own, peer} {
		// A receiver with a new master may have forgotten what it got since ReceivedUntil, until a walk has checked
		// that.
		if site.GetUnverified() && (row.Scope.TwoWay || site.Cluster != role.Source) {
			s.CompleteUntilUnixMs = min(s.CompleteUntilUnixMs, site.ReceivedUntilUnixMs)
		}
	}
	// After the link was added or a cluster was recovered, nothing is known to be complete until a walk has ended.
	if !sameGenerations(walk, own, peer) || (walk.First && walk.EndedUnixMs == 0) {
		s.CompleteUntilUnixMs = 0
	}
	s.CopyTotalBytes = max(walk.GetTotalBytes(), walk.GetCheckedBytes())
	s.CopyDoneBytes = s.CopyTotalBytes
	if s.CompleteUntilUnixMs == 0 {
		lag = copyProgress(s, own)
	}
	s.LagMs = uint64(max(lag, 0))
	s.State = stateOf(s)
	return s
}

// copyProgress sets the figures of a copy in progress and returns its elapsed time in milliseconds.
func copyProgress(s *messages.LinkStatus, own *messages.LinkSite) (elapsed int64) {
	peer := s.Link.Report.Peer
	walk := s.Link.Report.Walk
	now := own.NowUnixMs // of the driver, which has dated the walk
	// Only the driver's row has a Dial. Here the peer is the driver, so the time is converted to its clock.
	if s.Link.Dial == nil {
		now += peer.GetNowUnixMs() - s.Link.Report.AtUnixMs
	}
	elapsed = max(0, now-cmp.Or(walk.GetStartedUnixMs(), now))
	if s.Role != RoleSource && redacted(peer) { // the bytes that are still to come are unknown
		s.CopyDoneBytes = 0
		return elapsed
	}
	s.CopyDoneBytes = walk.GetCheckedBytes() - min(walk.GetCheckedBytes(), s.Backlog.Bytes)
	if s.CopyDoneBytes > 0 {
		s.CopyEtaMs = uint64(min(1e15,
			float64(elapsed)*float64(s.CopyTotalBytes-s.CopyDoneBytes)/float64(s.CopyDoneBytes)))
	}
	return elapsed
}

// redacted reports whether a site hides the size of its backlog, because it has a suspended directory: one that its
// policy forbids to list. It then reports no changes, which is otherwise impossible with a backlog.
func redacted(site *messages.LinkSite) bool { return site.GetChanges() == 0 && Backlog(site).Files > 0 }

func stateOf(s *messages.LinkStatus) string {
	switch terms := s.Link.Terms; {
	case terms.Settings.Paused:
		return StatePaused
	case s.Error != "":
		return StateDisconnected
	case terms.Role.Switching:
		return StateSwitching
	case s.Held > 0:
		return StateHeld
	case s.CompleteUntilUnixMs == 0:
		return StateCopying
	case s.Backlog.Files > 0:
		return StateSyncing
	case s.Comparing:
		return StateComparing
	}
	return StateInSync
}
