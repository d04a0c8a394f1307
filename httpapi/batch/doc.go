// Package batch has the handlers that write (batch.go), read (read.go) or describe (stat.go) many files in one request,
// and the decoders of the three batch formats. Long answers wait on disk (spool.go).
package batch
