// Package namespace has the catalog's rules for files: put, move, delete and list, the old versions that these leave,
// the references of files to records, and the accounts of tenants. Read first: file.go, admission.go, references.go.
//
// A record is a piece of content in a volume, and an extent is a row's pointer to one. A small file has its extents in
// its row. A large one has a manifest: rows with a chunk of extents each, which copies of the file share. A reference
// row exists for each record and each row that points to it. These are derived whenever a row is stored or removed,
// so the rules do not update them.
//
// A charge is what a row counts against its tenant's quota. The null version of a path is the one that was written
// while versioning was not enabled. A check returns a refusal, or nil. Applying cannot be undone, so a command makes
// all checks before its first change.
//
// A version id names a version for as long as it is kept, while FileRow.Version changes whenever its content is stored
// again. A guard is a rule that a path imposes on arriving files, such as encryption, and a route is the way in which a
// file arrives (package guard). A link copies files between clusters. A replay repeats writes that the cluster had
// acknowledged and then lost. Expire is the command with which the master continues background work. State.Exhausted
// reports that a command has used up its budget of rows (table.Work), and State.Since tests the cluster version.
package namespace
