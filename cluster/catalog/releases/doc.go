// Package releases has the catalog's rules for changes of whole directories: releases, their leases, staging and
// renames. Read first: release.go, passes.go.
//
// # Terms
//
// A release is a named, immutable state of a directory (docs/design.md "Releases"). Its record is the row under its
// name. Its id is a hash of its content, which several releases can share. Its key is unique, and names its file rows
// and its key row, which has the leases. Plain files are the ordinary files of the directory.
//
// A ref is anything that can mean a release: a name, an id, a tag or a branch. DIR@REF/ is its address. A binding is
// the permanent record that a directory has had a ref. An upstream commit is a name of 40 hex digits: the id of the
// content in another hub, from which a client has imported it or the mirror fetches it. A link copies releases between
// clusters.
//
// An activation is the work of a publish or an activate. It runs in passes, and may take several log entries. If its
// client stops, the master's Expire command continues it. ActivationRow.Began is the version of its first entry, so a
// file with a greater version was written after it began. Its needed bytes and files are reserved in the quota.
//
// The request's From is the staging directory whose files a publish takes. Without one, it publishes the plain files in
// place. An inactive publish changes neither the plain files nor the current release. A commit inherits the files that
// From lacks from a base release. An activation's kind is UNLINKED for a client's request, LINKED for one in a linked
// directory, RECEIVED for a release that the other cluster has offered, and FOUND for an existing release to which a
// link's walk must give stamps. A stamp orders the changes of a path in both clusters.
//
// Undeletable is the deepest directory, at or above that of a command, whose releases the sender may not delete. A
// shorter one therefore means more rights, and "" means all.
//
// A check returns a refusal, or nil if it passes. Every node must compute the same result, so a changed rule keeps its
// old form for clusters below version 31, which is model.Version02. Even the number of rows that a rule reads must stay
// the same: see table.Work.
package releases
