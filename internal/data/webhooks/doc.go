// Package webhooks delivers the changes of feeds to HTTP receivers: at least once, in order, and signed (decision 122).
// Read first: service.go, delivery.go.
//
// Only the master's node delivers. Each subscription has its own goroutine, which reads a batch, records the end of
// that batch in the log, and then sends it until the receiver accepts it. The catalog accepts that record only from the
// current master. So a deposed master begins no further batch, and its successor repeats the same batch with the same
// ids.
//
// The package holds nothing that a restart could lose.
package webhooks
