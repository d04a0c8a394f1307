package dates

import (
	"time"

	"google.golang.org/protobuf/proto"

	"tiercel/messages"
)

const (
	// MaxLeadSeconds is how far frequent changes can move the date of a name ahead of the master's clock.
	MaxLeadSeconds = 2
	// nearSeconds allows for a command that reaches the log just after one from the next second.
	nearSeconds = MaxLeadSeconds + 1
	// MaxSteps limits how often a date rises while the master's clock is behind it. Without a limit, the date of a name
	// that changes more than once a second would stay ahead of the clock.
	MaxSteps = 60
)

// Date is a messages.NameDate as a value. The zero Date means that the name has had no content.
type Date struct {
	Seconds int64 // since 1970
	Early   bool
	Steps   uint32
}

// At returns the date of a time in Unix milliseconds.
func At(unixMs int64) Date { return Date{Seconds: unixMs / 1000} }

// From returns a stored date, which may be nil.
func From(m *messages.NameDate) Date { return Date{m.GetUnixSeconds(), m.GetEarly(), m.GetSteps()} }

// Message is the inverse of From.
func (d Date) Message() *messages.NameDate {
	return &messages.NameDate{UnixSeconds: d.Seconds, Early: d.Early, Steps: d.Steps}
}

// Of returns the date of a file, or the zero Date for nil.
func Of(row *messages.FileRow) Date {
	if stored := row.GetDate(); stored != nil {
		return From(stored)
	}
	return At(row.GetModifiedUnixMs())
}

// Set gives a row a date. It stores nothing if the time of the write implies that date, as it does for most files.
func Set(row *messages.FileRow, d Date) {
	row.Date = nil
	if d != At(row.ModifiedUnixMs) {
		row.Date = d.Message()
	}
}

// Through returns a file of a release as it is read through a ref, whose date is nil if it cannot change its meaning.
// It does not change row, which may be nil.
func Through(ref *messages.NameDate, row *messages.FileRow) *messages.FileRow {
	if ref == nil || row == nil {
		return row
	}
	row = proto.CloneOf(row)
	row.Date = ref
	return row
}

// Later returns the later of two dates. Of two with the same second, it returns the one with more steps.
func Later(a, b Date) Date {
	if b.Seconds > a.Seconds || (b.Seconds == a.Seconds && b.Steps > a.Steps) {
		return b
	}
	return a
}

// Next returns the date of a name that gets other content at the master's time nowUnixMs.
func Next(previous Date, nowUnixMs int64) Date {
	now := At(nowUnixMs)
	switch lead := previous.Seconds - now.Seconds; {
	case lead < 0 || previous == Date{}:
		return now
	// A client may have seen the previous content with the present second, so this one takes the next.
	case lead < MaxLeadSeconds:
		return Date{Seconds: previous.Seconds + 1, Early: true}
	// No client has seen the previous date, because Shown hides it until its second has come.
	case previous.Early && lead <= nearSeconds:
		return previous
	// The clock has stepped back, or was ahead when the previous date was assigned.
	case previous.Steps < MaxSteps:
		return Date{Seconds: previous.Seconds + 1, Steps: previous.Steps + 1}
	}
	return Date{Seconds: previous.Seconds, Steps: MaxSteps + 1}
}

// shared reports whether earlier content of the name may have been shown with the same date.
func (d Date) shared() bool { return d.Steps > MaxSteps }

// Shown returns the time for Last-Modified. An early date is shown as the present second until it has come (RFC 9110,
// 8.8.2.1). A client that returns that second in a condition is told that the content has changed.
func (d Date) Shown(now time.Time) time.Time {
	if d.Early {
		return time.Unix(min(d.Seconds, now.Unix()), 0).UTC()
	}
	return time.Unix(d.Seconds, 0).UTC()
}

// Listed returns the time for S3's listings. `aws s3 sync` compares it with the time of a local file, and would never
// upload a file that was edited between a write and its early date. So this is not later than the content's arrival.
func Listed(row *messages.FileRow) time.Time {
	d := Of(row)
	if d.Early {
		// Content that has arrived by another operation than its write may be listed up to a second too early.
		d.Seconds = min(d.Seconds, max(At(row.ModifiedUnixMs).Seconds, d.Seconds-MaxLeadSeconds))
	}
	return time.Unix(d.Seconds, 0).UTC()
}

// OfVersion returns a file as it is read by the id of its version. That never gets other content, so it needs no early
// date, and has the one that listings show. It does not change row.
func OfVersion(row *messages.FileRow) *messages.FileRow {
	if !Of(row).Early {
		return row
	}
	return Through(Date{Seconds: Listed(row).Unix()}.Message(), row)
}

// UnchangedSince reports whether the name has had its present content since a client's date. It decides
// If-Modified-Since and If-Unmodified-Since.
func (d Date) UnchangedSince(at time.Time) bool { return at.Unix() > d.Seconds || d.Matches(at) }

// Matches reports whether a client's date identifies the present content. It decides If-Range.
func (d Date) Matches(at time.Time) bool { return at.Unix() == d.Seconds && !d.shared() }
