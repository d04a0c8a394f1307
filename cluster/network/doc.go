// Package network finds cut, slow and saturated pairs of hosts (docs/design.md "Pairs of hosts").
//
// Each node has a Prober and a Backlogs, and reports their findings. The master's Map combines the reports, and
// discards those that a dead or returning node explains. It never changes a worker's health. SlowLinks has nodes time
// transfers, to find the hosts that placement should avoid.
//
// It is pure, and imports messages, cluster/names and cluster/warning. Read prober.go, then map.go.
package network
