// Package xet turns uploads by the Xet protocol into pending objects (docs/decisions/0079-xet-uploads.md).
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
