package admission

import "time"

// Standing describes a connection when a full listener needs room for a new one.
type Standing struct {
	Busy          bool          // it has an authenticated request in flight, and is never evicted
	Authenticated bool          // it has had such a request
	Idle          time.Duration // since the last such request, or since the accept
}

// anonymousAging is how much faster a connection ages while it has never authenticated. Such connections do not simply
// go first, because every new connection is one of them until its first request has arrived.
const anonymousAging = 16

// Before reports whether s is evicted before other.
func (s Standing) Before(other Standing) bool {
	return !s.Busy && (other.Busy || s.age() > other.age())
}

func (s Standing) age() time.Duration {
	if s.Authenticated {
		return s.Idle
	}
	return s.Idle * anonymousAging
}
