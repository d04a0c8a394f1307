package license

import (
	"time"

	"google.golang.org/protobuf/proto"

	"tiercel/messages"
)

// SeenAfter returns the licence time after a licence is installed. That is the highest time that the log has seen
// (SeenUnixMs), by which expiry is judged. A licence issued later than all earlier ones resets it, so that the issuer
// can correct a wrong clock. No other licence moves it back.
func SeenAfter(old *messages.LicenseRow, issuedMs, nowMs int64) int64 {
	if issuedMs > old.GetNewestIssuedUnixMs() {
		return max(nowMs, issuedMs)
	}
	return max(nowMs, old.GetSeenUnixMs())
}

// Newer reports whether a licence was issued after the present one.
func Newer(old, facts *messages.LicenseRow) bool {
	return old == nil || facts.GetIssuedUnixMs() > old.IssuedUnixMs
}

// Install returns the row after installing a licence. It installs nothing (changed is false) if IfNewer is set and the
// licence is not newer, or if the licence has ended by the logged time (expired is true).
func Install(
	old *messages.LicenseRow, set *messages.SetLicense, index uint64,
) (next *messages.LicenseRow, changed, expired bool) {
	facts := set.GetLicense()
	if set.GetIfNewer() && !Newer(old, facts) {
		return old, false, false
	}
	seen := SeenAfter(old, facts.IssuedUnixMs, set.AtUnixMs)
	if facts.ExpiresUnixMs <= seen {
		return old, false, true
	}
	next = proto.CloneOf(facts)
	next.InstalledAt = index
	next.InstalledUnixMs = set.AtUnixMs
	next.Expired = false
	// PeakWorkers, which limits the size of the cluster after an expiry, counts from the installation.
	next.PeakWorkers = 0
	next.SeenUnixMs = seen
	next.NewestIssuedUnixMs = max(old.GetNewestIssuedUnixMs(), facts.IssuedUnixMs)
	return next, true, false
}

// The master logs the time every NoteEvery, and as soon as a licence expires. A larger step is a leap: the cluster was
// off, or its clocks were wrong. A leap becomes final after a day.
const (
	jumpSlackMs   = int64(10 * time.Minute / time.Millisecond)
	jumpTrustMs   = int64(24 * time.Hour / time.Millisecond)
	minStepBackMs = int64(time.Minute / time.Millisecond) // smaller steps back are clock skew
	jumpBeyondMs  = int64(NoteEvery/time.Millisecond) + jumpSlackMs
)

// isJump reports whether time has advanced more than it can between two notes of a running cluster.
func isJump(old *messages.LicenseRow, nowMs int64) bool {
	// A running cluster notes an expiry promptly, so a time well beyond one that is not noted yet is a leap, too.
	return nowMs-old.SeenUnixMs > jumpBeyondMs || (!old.Expired && nowMs-old.ExpiresUnixMs > jumpSlackMs)
}

// Note returns the row after the time was logged, or nil if nothing changes. Time only goes forward, but a recent leap
// can be undone, including an expiry that it caused. So a briefly wrong clock cannot expire a licence permanently.
func Note(old *messages.LicenseRow, nowMs int64) *messages.LicenseRow {
	if old == nil || nowMs == old.SeenUnixMs || (nowMs < old.SeenUnixMs && !undoesJump(old, nowMs)) {
		return nil
	}
	next := proto.CloneOf(old)
	next.SeenUnixMs = nowMs
	switch {
	// The clocks have gone back. What remains of the leap stays on record while it is still too large for one step.
	case nowMs < old.SeenUnixMs:
		next.Expired = nowMs >= old.ExpiresUnixMs
		next.LeaptToUnixMs = nowMs
		if nowMs-old.LeaptFromUnixMs <= jumpBeyondMs {
			next.LeaptFromUnixMs = 0
			next.LeaptToUnixMs = 0
		}
		return next
	case isJump(old, nowMs):
		// Successive leaps count as one, so that all of them can be undone.
		if next.LeaptToUnixMs = nowMs; old.LeaptFromUnixMs == 0 {
			next.LeaptFromUnixMs = old.SeenUnixMs
		}
	// The clocks have run for a day since the leap. It is forgotten, and so can no longer be undone.
	case nowMs-old.LeaptToUnixMs >= jumpTrustMs:
		next.LeaptFromUnixMs = 0
		next.LeaptToUnixMs = 0
	}
	next.Expired = old.Expired || nowMs >= old.ExpiresUnixMs
	return next
}

// undoesJump reports whether a time shows that the newest leap was a wrong clock.
func undoesJump(old *messages.LicenseRow, nowMs int64) bool {
	return old.LeaptFromUnixMs != 0 && nowMs >= old.LeaptFromUnixMs && old.SeenUnixMs-nowMs >= minStepBackMs
}

// TimeToNote returns the time to log: now, but no earlier than the start of a recent leap. Clocks that go further back
// undo the whole leap and no more.
func TimeToNote(row *messages.LicenseRow, now time.Time) time.Time {
	return time.UnixMilli(max(now.UnixMilli(), row.GetLeaptFromUnixMs()))
}

// NoteDue reports whether the time should be logged: the licence has ended, NoteEvery has passed, or a leap must be
// undone.
func NoteDue(row *messages.LicenseRow, now time.Time) bool {
	if row == nil {
		return false
	}
	ms := now.UnixMilli()
	if ms <= row.SeenUnixMs {
		return undoesJump(row, ms)
	}
	if row.Expired && row.LeaptFromUnixMs == 0 {
		return false // the expiry is final
	}
	return (!row.Expired && ms >= row.ExpiresUnixMs) || ms-row.SeenUnixMs >= NoteEvery.Milliseconds()
}
