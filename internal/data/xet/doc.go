// Package xet turns uploads by the Xet protocol into pending objects (docs/decisions/0079-xet-uploads.md).
//
// A client cuts its files into *chunks*, and uploads them in bundles, the *xorbs*. It then sends *shards*, which
// describe each file as a sequence of *terms*: ranges of the chunks of a xorb. A *base* is a stored file whose chunks a
// push may reuse. Its *chunk list* presents each *run* of consecutive chunks to the client as if it were a xorb.
//
// A session keeps the decoded xorbs of one push in a private staging area. When a shard arrives, each of its files is
// hashed and composed of the xorbs' records, and the area ends. The package makes no access decisions, and serves no
// content.
//
// An Index lets a push refer to stored files by their chunk lists (chunks.go). Missing lists are computed on demand
// (scan.go). A repeated push takes over the xorbs of the interrupted one (resume.go).
//
// Read first: session.go, shard.go, assemble.go, index.go.
package xet
