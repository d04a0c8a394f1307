// Package commit turns a commit that a client of the hub pushes into a release.
//
// Its files go into a separate staging area as they arrive, so a commit that
// fails or is interrupted changes nothing. A large file is named by its SHA-256, and comes from the caller's pending
// objects or from a release of the same repository. The package makes no access decisions.
//
// Read first: commit.go, then repo.go.
package commit
