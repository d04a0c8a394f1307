// Package load generates and measures the workloads of `tiercel bench`. It uses the same client as the other commands.
//
// It is a closed loop: each connection has one request in flight and sends the next when the last was answered. A
// request counts only if its answer is correct: the receipt of a write, or the length and checksum of a read. Temporary
// refusals (429, 503) are retried after Retry-After and counted by code; the wait is part of the request's latency.
// Writes are grouped by the durable copies in their receipts.
//
// It uses a dedicated directory, Options.Dir, and touches nothing else. The caller removes the directory.
//
// Read first: bench.go (the workloads), phase.go (the loop), report.go.
package load
