// Package hubimport implements `tiercel hub import`. It publishes snapshots of a Hugging Face cache or of an upstream
// hub as releases that are named by their commits. All state of an unfinished import is in the cluster.
//
// A snapshot is the files of one commit of a repository, and its refs are the branches and tags that mean that commit.
// A release is a named, immutable state of a directory. The current release is the one that the hub serves as main, and
// that the directory's plain files are a copy of. A release whose name has the form of a commit id counts as imported,
// and any other as local. An import uploads into a staging area, and then publishes that as the release.
//
// Read first: import.go.
package hubimport
