// Package reads decides from which holder a node reads content, how much it may request from a holder, and when it
// hedges a request by sending it to a second holder. It is pure; internal/data/edge/fetch measures the holders and
// sends the requests. It also decides when a poll of the voters confirms a read index. It imports messages.
//
// Read first: choose.go, then estimate.go.
package reads
