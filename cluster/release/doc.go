// Package release says how releases are addressed, identified and retained (docs/design.md "Releases").
//
// It owns no state. cluster/catalog keeps the rows. Reads and links name things by path, so a release of the directory
// D and its files have addresses below model.ReleasesDir + D + ".@/":
//
//	files/<key>/<relative path>  a file, which shares the records of the published one
//	names/<name>                 the release itself, in the queues and walks of a link
//
// It refuses malformed commands, and decides what a ref means. Read first: paths.go, then resolve.go. It imports
// cluster/model and messages.
package release
