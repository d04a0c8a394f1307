// Package releases publishes, reads and deletes releases, for REST, the hub and the simulator (docs/design.md
// "Releases"). Each change is a log command, or several steps if it is large, and the catalog decides it.
//
// A release is a named, immutable state of a directory. The current one is the one that was last published or
// activated. The directory's ordinary files, which anybody with the right may change, are called its plain files.
//
// A file of a release has two paths. The user's path is the one that it has in the directory. Its stored path is
// internal, and also contains the release's key, which identifies the release in the catalog.
//
// A directory may be given with or without its last slash. A ref is the name of a release, a tag, a branch, its id, a
// unique prefix of at least 7 digits of its id or imported commit, or model.LatestRelease.
//
// Errors are model.Error; cluster/model/releases.go lists their reasons. Every method returns
// invalid_argument for a malformed argument. A missing release is not_found with
// model.ReasonNoRelease. Reads wait for a master, so they are never stale.
//
// Read first: change.go, then read.go.
package releases
