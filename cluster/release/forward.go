package release

import "tiercel/messages"

// MovesForward reports whether next can replace old as the current release without withdrawing it. parent is that of
// next, and each of the three may be nil. served is the greatest order of a release that has been current.
func MovesForward(old, next, parent *messages.Release, served uint64) bool {
	if old == nil || next.GetOrder() <= served {
		return false
	}
	// A link may deliver only the publish that has followed a rollback. Its parent then precedes old.
	return parent == nil || parent.Id == old.Id || parent.Order > served || next.PushedTo != ""
}
