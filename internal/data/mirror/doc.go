// Package mirror fetches missing repositories from an upstream hub into releases, and serves their files meanwhile
// (docs/operations/hub-mirror.md).
//
// The nodes cooperate through the catalog only. A fetch has a staging area, and a record with its file list and its
// locks. Any node may download a file whose lock is free, and continues after the parts that are stored. Locks only
// prevent duplicate work: a part is never replaced, and a file is created only from verified parts.
//
// Read first: mirror.go, then fetch.go.
package mirror
