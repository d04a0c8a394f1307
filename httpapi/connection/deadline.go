package connection

import "time"

// deadlineSlack is how late a deadline of fasthttp may expire.
const deadlineSlack = 25 * time.Millisecond

// readDeadline is a deadline that reaches the socket only when a read needs it. fasthttp sets two for each request,
// for the idle time and for the header, and each would move a timer of the runtime. The header has usually arrived with
// its first byte, and a busy connection can keep the deadline of its previous request.
type readDeadline struct {
	wanted  time.Time // zero: none
	pending bool      // no read has applied wanted yet
	applied time.Time // that the socket has; zero if it has none, or one that Conn has chosen
}

// SetReadDeadline sets the deadline of later reads, which may expire up to deadlineSlack late. Only the goroutine that
// reads may call it. It does not affect the body of a request after BeginBody.
func (c *Conn) SetReadDeadline(t time.Time) error {
	c.readBy.wanted = t
	c.readBy.pending = true
	return nil
}

// SetDeadline sets both deadlines of the socket immediately, and discards a pending one.
func (c *Conn) SetDeadline(t time.Time) error {
	c.readBy = readDeadline{}
	return c.Conn.SetDeadline(t)
}

// apply passes a pending deadline to set, unless the socket has one that is close enough.
func (d *readDeadline) apply(set func(time.Time) error) error {
	if !d.pending {
		return nil
	}
	d.pending = false
	if d.wanted.IsZero() {
		d.applied = time.Time{}
	} else if late := d.applied.Sub(d.wanted); late < 0 || late > deadlineSlack {
		d.applied = d.wanted.Add(deadlineSlack)
	} else {
		return nil
	}
	return set(d.applied)
}
