package api

import "time"

// Timestamp is a moment in UTC as RFC 3339 writes it, such as "2026-12-31T23:59:59.000Z".
type Timestamp string

// TimestampOf returns a moment with a precision of milliseconds.
func TimestampOf(t time.Time) Timestamp {
	return Timestamp(t.UTC().Format("2006-01-02T15:04:05.000Z07:00"))
}

// Time returns the moment, or the zero time if t is nil or no timestamp.
func (t *Timestamp) Time() time.Time {
	if t == nil {
		return time.Time{}
	}
	at, err := time.Parse(time.RFC3339, string(*t))
	if err != nil {
		return time.Time{}
	}
	return at
}
