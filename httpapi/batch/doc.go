// Package batch has the handlers that write (batch.go), read (read.go) or describe (stat.go) many files in one request,
// and the decoders of the three batch formats. Long answers wait on disk (spool.go). A read looks up (lookup.go) and
// reads (ahead.go) the files after the one that it sends.
//
// An item is one file of a batch. A bad item gets its own error in the response, and the batch continues. All buffers
// are charged to a request.Share, the request's part of the node's memory for batches. Only the read-ahead, which a
// request can do without, has a separate pool.
package batch
