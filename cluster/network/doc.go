// Package network finds cut, slow and saturated pairs of hosts (docs/design.md "Pairs of hosts").
//
// A pair is cut if its probes get no reply, slow if the replies are late, and saturated if content waits for the
// network between them. Each node has a Prober and a Backlogs, and reports their findings. The master's Map combines
// the reports, and discards those that a dead or returning node explains. It never changes a worker's health.
//
// A link is one direction of one host's connection to the network. SlowLinks has nodes time test transfers, to find the
// hosts that placement should avoid. A verdict is its finding that a link is slow.
//
// It is pure, and imports messages, cluster/names and cluster/warning. Read prober.go, then map.go.
package network
