package render

import (
	"time"

	"tiercel/httpapi/api"
)

// OptionalTimestamp converts Unix milliseconds to a timestamp, or returns nil for 0.
func OptionalTimestamp(unixMs int64) *api.Timestamp {
	if unixMs == 0 {
		return nil
	}
	return new(Timestamp(unixMs))
}

// Timestamp converts Unix milliseconds to a timestamp.
func Timestamp(unixMs int64) api.Timestamp {
	return api.TimestampOf(time.UnixMilli(unixMs))
}
