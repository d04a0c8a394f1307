package guard

import (
	"strings"

	"tiercel/messages"
)

// Effect is a change that a guard has made to a restored file. A file can have several effects but only one verdict, so
// they travel in the details of the result, which release 0.1 ignores. The detail has a digit for each entry.
type Effect string

// The effects.
const (
	Retained Effect = "retained" // it has got the default retention of its directory
	Private  Effect = "private"  // it has lost its public ACL
)

// Record notes the effect on an entry.
func (x Effect) Record(res *messages.CommandResult, entry int) {
	if res.Details == nil {
		res.Details = map[string]string{}
	}
	digits := res.Details[string(x)]
	digits += strings.Repeat("0", max(0, entry+1-len(digits)))
	res.Details[string(x)] = digits[:entry] + "1" + digits[entry+1:]
}

// On reports whether a result has the effect on an entry.
func (x Effect) On(res *messages.CommandResult, entry int) bool {
	digits := res.GetDetails()[string(x)]
	return entry < len(digits) && digits[entry] == '1'
}
