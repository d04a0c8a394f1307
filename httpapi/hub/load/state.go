package load

import (
	"fmt"
	"regexp"
	"strconv"
	"time"
)

// State is what one client has lately requested of one repository. The zero value is that of a new client.
type State struct {
	last, previous load
	ownTokenizer   bool   // a load of the last release began with the tokenizer
	since          uint64 // Release.ForwardSince at the last request
}

// load has the id of the release that a load reads, or "" if none is fixed yet, and a letter for each of its steps.
type load struct{ release, steps string }

// encoded also limits a load to 200 steps. The longest recorded one has fewer than 40.
var encoded = regexp.MustCompile(
	`^([0-9a-f]{40})\.([a-zA-Z]{1,200})\.(?:([0-9a-f]{40})\.([a-zA-Z]{1,200})|\.)\.(true|false)\.(\d+)$`)

// String returns the state as the value of a cookie.
func (s State) String() string {
	return fmt.Sprintf("%s.%s.%s.%s.%t.%d",
		s.last.release, s.last.steps, s.previous.release, s.previous.steps, s.ownTokenizer, s.since)
}

// Parse reverses String. It returns the zero value for any other text.
func Parse(text string) State {
	m := encoded.FindStringSubmatch(text)
	if m == nil {
		return State{}
	}
	since, _ := strconv.ParseUint(m[6], 10, 64) // an overflow counts as a rollback
	return State{load{m[1], m[2]}, load{m[3], m[4]}, m[5] == "true", since}
}

// Since returns the state without its releases if there has been a rollback, which changes Release.ForwardSince. The
// steps of the last load stay: its next request gets the current release, and its remaining requests then keep that.
func (s State) Since(forwardSince uint64) State {
	if s.since == forwardSince {
		return s
	}
	return State{last: load{steps: s.last.steps}, since: forwardSince}
}

// MaxPause returns how long a load of a release may make no request: a minute, and the time that the whole release
// takes at 2 Mbit/s, but at most a day.
func MaxPause(sizeBytes uint64) time.Duration {
	return time.Duration(min(60+sizeBytes/250_000, 24*3600)) * time.Second
}
