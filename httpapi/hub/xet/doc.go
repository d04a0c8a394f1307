// Package xet turns uploads by the Xet protocol into pending objects (docs/decisions/0079-xet-uploads.md).
//
// A session keeps the decoded xorbs of one push in a private staging area. When a shard arrives, each of its files is
// hashed and composed of the xorbs' records, and the area ends. Chunk lists (chunks.go) let the next push refer to
// those files. The package makes no access decisions, and serves no content.
//
// Read first: session.go, shard.go, assemble.go.
package xet
