package license

import (
	"time"

	"google.golang.org/protobuf/proto"

	"tiercel/messages"
)

// SeenAfter is the highest time of the log when a licence that was issued then is
// installed now. One that was issued after all before it tells the time anew: whoever
// signed it knew that the clock that was seen had been wrong. Any other cannot take back
// what was seen.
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

// Install lays the facts of a licence over the present row. changed is false for one that
// is no newer when only a newer one was wanted; expired says that it has ended by the
// highest time of the log: then nothing is installed.
func Install(old *messages.LicenseRow, set *messages.SetLicense, index uint64) (next *messages.LicenseRow, changed, expired bool) {
	facts := set.GetLicense()
	if set.GetIfNewer() && !Newer(old, facts) {
		return old, false, false
	}
	seen := SeenAfter(old, facts.IssuedUnixMs, set.AtUnixMs)
	if facts.ExpiresUnixMs <= seen {
		return old, false, true
	}
	next = proto.CloneOf(facts)
	next.InstalledAt, next.InstalledUnixMs, next.Expired = index, set.AtUnixMs, false
	next.SeenUnixMs, next.NewestIssuedUnixMs = seen, max(old.GetNewestIssuedUnixMs(), facts.IssuedUnixMs)
	return next, true, false
}

// The log is told the time every NoteEvery, and at once when a licence ends. A time that is
// later than that explains is a leap: the cluster was off, or its clocks were wrong. Only
// after a day of ordinary time is a leap believed for good.
const (
	leapSlackMs  = int64(10 * time.Minute / time.Millisecond)
	leapTrustMs  = int64(24 * time.Hour / time.Millisecond)
	wentBackMs   = int64(time.Minute / time.Millisecond) // less is the difference between two clocks
	leapBeyondMs = int64(NoteEvery/time.Millisecond) + leapSlackMs
)

// leap reports whether the time goes further ahead than it does while the cluster runs.
func leap(old *messages.LicenseRow, nowMs int64) bool {
	return nowMs-old.SeenUnixMs > leapBeyondMs || !old.Expired && nowMs-old.ExpiresUnixMs > leapSlackMs
}

// Note is the row after the log was told what time it is; nil: nothing changes. Time only
// goes forward, except that a fresh leap is taken back, with the end of the licence that
// came by it: a clock that was wrong for a while must not end anything for good.
func Note(old *messages.LicenseRow, nowMs int64) *messages.LicenseRow {
	if old == nil || nowMs == old.SeenUnixMs || nowMs < old.SeenUnixMs && !takesBack(old, nowMs) {
		return nil
	}
	next := proto.CloneOf(old)
	next.SeenUnixMs = nowMs
	switch {
	case nowMs < old.SeenUnixMs:
		next.Expired, next.LeaptToUnixMs = nowMs >= old.ExpiresUnixMs, nowMs
		if nowMs-old.LeaptFromUnixMs <= leapBeyondMs {
			next.LeaptFromUnixMs, next.LeaptToUnixMs = 0, 0
		}
		return next
	case leap(old, nowMs):
		if next.LeaptToUnixMs = nowMs; old.LeaptFromUnixMs == 0 {
			next.LeaptFromUnixMs = old.SeenUnixMs
		}
	case nowMs-old.LeaptToUnixMs >= leapTrustMs:
		next.LeaptFromUnixMs, next.LeaptToUnixMs = 0, 0
	}
	next.Expired = old.Expired || nowMs >= old.ExpiresUnixMs
	return next
}

// NoteOnward is Note as clusters of version 1 have it: time only goes forward.
func NoteOnward(old *messages.LicenseRow, nowMs int64) *messages.LicenseRow {
	if old == nil || nowMs <= old.SeenUnixMs {
		return nil
	}
	next := proto.CloneOf(old)
	next.SeenUnixMs = nowMs
	next.Expired = old.Expired || nowMs >= old.ExpiresUnixMs
	return next
}

// takesBack reports whether a time shows that the newest leap was a wrong clock.
func takesBack(old *messages.LicenseRow, nowMs int64) bool {
	return old.LeaptFromUnixMs != 0 && nowMs >= old.LeaptFromUnixMs && old.SeenUnixMs-nowMs >= wentBackMs
}

// TimeToNote returns the time that the log is told when the clocks say now. Clocks that are back before the start of a
// fresh leap take back the whole leap and no more: the time before it may have come from a clock that was ahead, too.
func TimeToNote(row *messages.LicenseRow, now time.Time) time.Time {
	return time.UnixMilli(max(now.UnixMilli(), row.GetLeaptFromUnixMs()))
}

// NoteDue reports whether the log should be told what time it is: the licence has ended,
// it was not told for long, or what it was told was wrong.
func NoteDue(row *messages.LicenseRow, now time.Time) bool {
	if row == nil {
		return false
	}
	ms := now.UnixMilli()
	if ms <= row.SeenUnixMs {
		return takesBack(row, ms)
	}
	if row.Expired && row.LeaptFromUnixMs == 0 {
		return false // nothing that time brings changes it
	}
	return !row.Expired && ms >= row.ExpiresUnixMs || ms-row.SeenUnixMs >= NoteEvery.Milliseconds()
}
