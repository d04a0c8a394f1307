// Package meters counts connections, requests and bytes: as Prometheus metrics (metrics.go), and for the history of the
// cluster (traffic.go). No label contains text from a client.
package meters
