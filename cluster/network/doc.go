// Package network finds cut, slow and saturated pairs of hosts (docs/design.md "Pairs of hosts").
//
// Each node has a Prober and a Backlogs, and reports their findings. The master's Map combines the reports, and
// discards those that a dead or returning node explains. It never changes a worker's health.
//
// It is pure, and imports messages, cluster/names and cluster/warning. Read prober.go, then map.go.
package network
