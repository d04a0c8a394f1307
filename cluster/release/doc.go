// Package release says how releases are addressed, identified and retained (docs/design.md "Releases").
//
// A release is a named, immutable state of a directory. Its record has its metadata, and its key is unique to one
// publish. A ref is any text that selects a release: a name, a tag, a branch, a full or short id, or "latest" for the
// current release. A mirrored release is a copy of a commit of another hub, the upstream.
//
// The package owns no state. cluster/catalog keeps the rows. Reads and links name things by path, so a release of the
// directory D and its files have addresses below model.ReleasesDir + D + ".@/":
//
//	files/<key>/<relative path>  a file, which shares the records of the published one
//	names/<name>                 the release itself, in the queues and walks of a link
//
// It refuses malformed commands, and decides what a ref means. Read first: paths.go, then resolve.go. It imports
// cluster/model and messages.
package release
