// Package commit turns a commit that a client of the hub pushes into a release.
//
// Its files go into a separate staging area as they arrive, so a commit that
// fails or is interrupted changes nothing. A large file is named by its SHA-256, and comes from the caller's pending
// objects or from a release of the same repository. The package makes no access decisions.
//
// A release is a named, immutable state of a directory, and a staging area is a hidden directory for the files of a
// future one. A pending object is a large file that the client has uploaded before its commit (package pending). A
// reference is a file that the commit names by its hash, without content.
//
// Read first: commit.go, then repo.go.
package commit
