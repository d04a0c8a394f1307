package events

import "tiercel/messages"

const (
	// Kept is how many events the catalog keeps, the newest ones.
	Kept = 2000
	// MaxPage limits the events of one answer.
	MaxPage = 1000

	repeatWithinMs = 60_000
)

// Oldest returns the id of the oldest event that is kept, or 0 if there is none.
func Oldest(newest uint64) uint64 {
	if newest <= Kept {
		return min(newest, 1)
	}
	return newest - Kept + 1
}

// Routine reports whether an event is the start or end of a compaction, a conversion, a tier move or an image job,
// of which a busy cluster has too many to keep.
func Routine(e *messages.EventRow) bool {
	switch e.JobKind {
	case messages.JobKind_COMPACTION, messages.JobKind_CONVERSION, messages.JobKind_TIER_MOVE, messages.JobKind_IMAGE:
		return e.Kind == messages.EventRow_JOB_STARTED || e.JobState == messages.JobState_DONE
	}
	return false
}

// Repeats reports whether next is the same failure as the last event, in one more volume, or one more change of the
// same tenant's rules. One bad disk or one script would otherwise push all other events out. A loss in a more
// valuable tier is not a repeat.
func Repeats(last, next *messages.EventRow) bool {
	rules := next.Kind == messages.EventRow_LIFECYCLE_CHANGED || next.Kind == messages.EventRow_ENCODING_CHANGED
	if next.Kind != messages.EventRow_COPY_DAMAGED &&
		(next.Kind != messages.EventRow_CONTENT_LOST || next.Subject < last.GetSubject()) &&
		(!rules || next.Subject != last.GetSubject()) {
		return false
	}
	apart := next.AtUnixMs - last.GetAtUnixMs()
	// A script could alternate between both kinds of rules. The audit log has each change of encoding rules.
	alike := last.GetKind() == next.Kind || (rules && last.GetKind() == messages.EventRow_LIFECYCLE_CHANGED)
	return alike && last.Worker == next.Worker && apart >= 0 && apart < repeatWithinMs
}
