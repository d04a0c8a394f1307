package connection

import "time"

// hangUpGrace is how long an upload continues after its client has closed the connection. A client that has closed
// only its sending side looks the same, and may still wait for the response.
const hangUpGrace = 2 * time.Second

// cancelAbandoned cancels an upload whose client has left. An upload that waits for the network does not read, so it
// would not notice, and would compete with its own retry. Only Listener.Recheck calls it.
func (c *Conn) cancelAbandoned(now time.Time) {
	switch {
	case !c.uploading.Load() || !hungUp(c.Conn):
	case c.hungUpAt.IsZero():
		c.hungUpAt = now
	case now.Sub(c.hungUpAt) >= hangUpGrace:
		c.Session.Close()
	}
}
