// Package wire reads and writes the binary formats of the Xet protocol (https://huggingface.co/docs/xet).
//
// A client cuts files into chunks, and sends the distinct chunks in xorbs (xorb.go). A shard (shard.go) then describes
// each file as a sequence of terms, which are ranges of chunks in xorbs. The readers stream their input, and never
// allocate by a count that it states. They treat Xet's hashes as names, and do not verify them. chunk.go
// cuts and hashes stored content as a client would.
package wire
