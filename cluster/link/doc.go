// Package link has the rules of replication between two clusters (docs/design.md "Links"): which paths a link covers,
// which of two changes wins, which cluster takes writes, and what operators are told.
//
// cluster/catalog applies them to rows, and internal/data/links moves the files. Read first: stamp.go, terms.go. It
// imports cluster/lock, cluster/model, cluster/release and messages.
//
// A site is one of the two clusters, and the driver is the one whose master carries the changes in both directions. The
// terms are the role, which says who takes writes, and the settings. A stamp orders the changes of one path: by the
// epoch of the role, the time, and the origin, which identifies the master that made it. Its Seen lists the changes of
// other origins that it has replaced. A tombstone is the stamp of a deletion. A path is pending until its change was
// sent. A walk compares all paths of both sites. An activation makes a release current, and gives all files of its
// directory one stamp, which is marked as Published.
package link
