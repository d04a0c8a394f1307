package live

import (
	"fmt"
	"log/slog"
	"slices"
	"time"
)

// A peer may reach this node while this node cannot reach the peer, because of a firewall or a wrong advertised
// address. The peer then seems to be down, so this node detects the case and reports it to the operator.
const (
	// oneWayAfter is how many attempts to connect must have failed, each after another message of the peer.
	oneWayAfter = 4
	// oneWayFor is how long the notice stays after the last attempt, and the count after the peer's last message.
	oneWayFor = 5 * time.Minute
)

// noteInbound notes that a message came from a node at an address to which there is no connection.
func (n *Node) noteInbound(address string) {
	if v, ok := n.links.Load(address); ok {
		if l := v.(*link); !l.up.Load() {
			l.lastInbound.Store(time.Now().UnixNano())
		}
	}
}

// countOneWay counts a failed attempt to connect if the peer has sent a message since the previous attempt, and logs
// some of them. l.mu is held.
func (n *Node) countOneWay(l *link, now time.Time) {
	spoke := l.lastInbound.Load()
	// lostAt is still the time of the previous attempt. A peer that was silent since then may simply be down.
	if spoke <= l.lostAt.Load() {
		if now.UnixNano()-spoke >= int64(oneWayFor) {
			l.unreached = 0
		}
		return
	}
	l.unreached++
	// Log only when the count is a power of two.
	if l.unreached >= oneWayAfter && l.unreached&(l.unreached-1) == 0 && !n.silent.Load() {
		n.log.Warn("a node speaks to this one, and this one cannot connect to it; "+
			"open its port to this machine in the firewall, or correct --advertise on that node",
			slog.String("address", l.address), slog.Int("attempts", l.unreached))
	}
}

// OneWay returns a notice for each peer that reaches this node while this node cannot connect to it.
func (n *Node) OneWay() (notices []string) {
	n.links.Range(func(_, v any) bool {
		l := v.(*link)
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.unreached >= oneWayAfter && time.Now().UnixNano()-l.lostAt.Load() < int64(oneWayFor) {
			notices = append(notices,
				fmt.Sprintf("this node cannot connect to %s, though the node there speaks to it: "+
					"open that port to this machine in the firewall, or correct --advertise on that node", l.address))
		}
		return true
	})
	slices.Sort(notices)
	return notices
}
