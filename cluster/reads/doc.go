// Package reads decides from which holder a node reads content, how much it may request from a holder, and when it
// hedges a request by sending it to a second holder. It is pure; internal/data/edge/fetch measures the holders and
// sends the requests. It also decides when a poll of the voters confirms a read index. It imports messages.
//
// A holder is a disk with a copy of the content. The cost of a request is its size, with a minimum (Cost). A holder's
// window is the cost that may be in flight to it. Windows and read-ahead follow bandwidth and delay (decision 125).
//
// Read first: choose.go, then estimate.go and ahead.go.
package reads
