package lock

import (
	"cmp"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// recheckMs is the longest time between two checks of a retention that only its date keeps in force.
const recheckMs = 3600_000

// Now is the time of a log entry on both clocks.
type Now struct {
	UnixMs    int64  // the master's date, which may be wrong
	RunningMs uint64 // the expiry clock
}

// left returns the milliseconds until a date, or 0 if it has passed.
func (n Now) left(untilUnixMs int64) uint64 { return uint64(max(0, untilUnixMs-max(0, n.UnixMs))) }

// Valid reports whether a requested lock is well-formed.
func Valid(l *messages.ObjectLock) bool {
	if l.GetMode() == 0 {
		return l.GetUntilUnixMs() == 0
	}
	return model.LockMode(l.Mode) <= model.Compliance && l.UntilUnixMs > 0 &&
		l.UntilUnixMs <= model.MaxRetainUntilUnixMs && l.PeriodMs <= model.MaxRetainUntilUnixMs
}

// ValidRule reports whether a directory's rule has both a mode and a period, or neither.
func ValidRule(r *messages.LockRule) bool {
	return model.LockMode(r.GetMode()) <= model.Compliance && r.GetSeconds() <= model.MaxKeepSeconds &&
		(r.GetMode() == 0) == (r.GetSeconds() == 0)
}

// Retained reports whether a retention is in force. It ends only when both clocks have passed its end.
func Retained(l *messages.ObjectLock, now Now) bool {
	return l.GetMode() != 0 && (now.RunningMs < l.EndsMs || now.UnixMs < l.UntilUnixMs)
}

// Protects returns the reason why a version must not be removed, or "". bypass overrides only a governance retention.
func Protects(l *messages.ObjectLock, now Now, bypass bool) string {
	if l.GetLegalHold() {
		return model.ReasonLegalHold
	}
	return Forbids(l, nil, now, bypass)
}

// Forbids returns the reason why a retention must not be replaced by that of next, or "". It can always be extended in
// the same mode. A change of mode needs bypass, even from governance to compliance.
func Forbids(l, next *messages.ObjectLock, now Now, bypass bool) string {
	switch {
	case !Retained(l, now), next.GetMode() == l.Mode && next.UntilUnixMs >= l.UntilUnixMs:
		return ""
	case model.LockMode(l.Mode) == model.Compliance:
		return model.ReasonCompliance
	case bypass:
		return ""
	}
	return model.ReasonGovernance
}

// Retain returns l with the retention of next, which may be none. Unless the date moves closer, the end on the expiry
// clock does not either: otherwise repeating a retention under a wrong clock would shorten it.
func Retain(l, next *messages.ObjectLock, now Now) *messages.ObjectLock {
	out := &messages.ObjectLock{LegalHold: holdOf(l), HoldByAdmin: l.GetHoldByAdmin()}
	if next.GetMode() != 0 {
		out.Mode = next.Mode
		out.UntilUnixMs = next.UntilUnixMs
		// The receiving node and the master each measure the time left on their own date. The longer result counts, so
		// that one date that is ahead cannot shorten the retention.
		out.EndsMs = now.RunningMs + max(next.PeriodMs, now.left(next.UntilUnixMs))
		if next.UntilUnixMs >= l.GetUntilUnixMs() {
			out.EndsMs = max(out.EndsMs, l.GetEndsMs())
		}
	}
	return orNil(out)
}

// Hold returns l with the legal hold of next, if next sets one on or off. An admin's hold stays one until its release.
func Hold(l, next *messages.ObjectLock) *messages.ObjectLock {
	out := &messages.ObjectLock{
		Mode: l.GetMode(), UntilUnixMs: l.GetUntilUnixMs(), EndsMs: l.GetEndsMs(),
		LegalHold: cmp.Or(holdOf(next), holdOf(l)),
	}
	out.HoldByAdmin = out.GetLegalHold() && (l.GetHoldByAdmin() || (next.GetLegalHold() && next.HoldByAdmin))
	return orNil(out)
}

// Lacks reports whether a lock lacks a protection that another one would give now. Both may be nil.
func Lacks(l, other *messages.ObjectLock, now Now) bool {
	if other.GetLegalHold() && !l.GetLegalHold() {
		return true
	}
	running := other.GetMode() != 0 && now.left(other.UntilUnixMs) > 0
	return running && (l.GetMode() < other.Mode || l.GetUntilUnixMs() < other.UntilUnixMs)
}

// Weaker reports whether a rule protects new versions less than another in any respect. nil is no object lock.
func Weaker(r, than *messages.LockRule) bool {
	return than != nil && (r == nil || r.Mode < than.Mode || r.Seconds < than.Seconds)
}

// New returns the lock of a new version: the requested one, or else with the directory's default retention. It returns
// nil if the directory has no object lock.
func New(rule *messages.LockRule, requested *messages.ObjectLock, now Now) *messages.ObjectLock {
	if rule == nil {
		return nil
	}
	retention := requested
	// A requested retention that has already ended counts as none, so it cannot be used to avoid the default.
	if rule.Mode != 0 &&
		(requested.GetMode() == 0 || (requested.PeriodMs == 0 && now.left(requested.UntilUnixMs) == 0)) {
		period := rule.Seconds * 1000
		until := min(max(0, now.UnixMs), model.MaxRetainUntilUnixMs-int64(period)) + int64(period)
		retention = &messages.ObjectLock{
			Mode: rule.Mode, UntilUnixMs: max(until, requested.GetUntilUnixMs()), PeriodMs: period,
		}
	}
	return Hold(Retain(nil, retention, now), requested)
}

// SkewSeconds is by how much a requested retention may fall short of an admin's default, because clocks differ.
const SkewSeconds = 15 * 60

// AtLeast returns a requested lock. If its retention is weaker than the default of a rule, which may be nil, it gets
// the rule's period from now, and the stricter mode.
func AtLeast(rule *messages.LockRule, l *messages.ObjectLock, now Now) *messages.ObjectLock {
	left := now.left(l.GetUntilUnixMs()) // without any, New applies the default
	if left == 0 || !Weaker(&messages.LockRule{Mode: l.Mode, Seconds: left/1000 + SkewSeconds}, rule) {
		return l
	}
	return Hold(New(&messages.LockRule{Mode: max(rule.Mode, l.Mode), Seconds: rule.Seconds}, nil, now), l)
}

// Merge returns the lock of a version after a link has brought the lock that it has in the other cluster. A link only
// adds protection: it never shortens a retention, weakens its mode, or releases a legal hold.
func Merge(l, incoming *messages.ObjectLock, now Now) *messages.ObjectLock {
	if incoming.GetLegalHold() {
		l = Hold(l, incoming)
	}
	later := cmp.Compare(incoming.GetUntilUnixMs(), l.GetUntilUnixMs())
	stricter := cmp.Compare(incoming.GetMode(), l.GetMode())
	// A later end in a weaker mode is accepted only after the local retention has ended.
	if (later > 0 && (stricter >= 0 || !Retained(l, now))) || (later == 0 && stricter > 0) {
		l = Retain(l, incoming, now)
	}
	return l
}

// Portable returns a lock without what only its own cluster can use. It returns nil for one that is not valid.
func Portable(l *messages.ObjectLock) *messages.ObjectLock {
	out := &messages.ObjectLock{Mode: l.GetMode(), UntilUnixMs: l.GetUntilUnixMs()}
	if !Valid(out) {
		return nil
	}
	return Hold(out, l)
}

// RemoveAt postpones the time on the expiry clock at which a lifecycle rule removes a version, or some of its
// copies. 0 means never.
func RemoveAt(l *messages.ObjectLock, at uint64) uint64 {
	if at == 0 || l.GetLegalHold() {
		return 0
	}
	return max(at, l.GetEndsMs())
}

// Recheck returns a lock whose date has not come although its period has passed, with a later end on the expiry clock.
// The step is small, because the master's clock may be far behind. Lifecycle rules schedule removals on the expiry
// clock, so the new end is when they try again.
func Recheck(l *messages.ObjectLock, now Now) *messages.ObjectLock {
	out := Hold(l, nil)
	out.EndsMs = now.RunningMs + min(max(1, now.left(l.UntilUnixMs)), recheckMs)
	return out
}

func holdOf(l *messages.ObjectLock) *bool {
	if l == nil {
		return nil
	}
	return l.LegalHold
}

func orNil(l *messages.ObjectLock) *messages.ObjectLock {
	if l.Mode == 0 && l.LegalHold == nil {
		return nil
	}
	return l
}
