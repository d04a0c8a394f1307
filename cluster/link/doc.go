// Package link has the rules of replication between two clusters (docs/design.md "Links"): which paths a link covers,
// which of two changes wins, which cluster takes writes, and what operators are told.
//
// cluster/catalog applies them to rows, and internal/data/links moves the files. Read first: stamp.go, terms.go. It
// imports cluster/lock, cluster/model, cluster/release and messages.
package link
