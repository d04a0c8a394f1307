// Package image defines the OCI image of a release (docs/design.md "Images", decision 131).
//
// An image is a function of the relative paths and the content of a release's files, and of nothing else. Clients pin
// its digest, so THE BYTES THAT THIS PACKAGE PRODUCES ARE A STORED FORMAT: testdata/layout-1 must never change.
//
// A layer is an uncompressed tar stream of some files. A document is one of the JSON blobs: the index, and a manifest
// and a configuration for each platform. A repository is the name by which clients know a directory.
//
// The package owns no state, and reads no content. It rejects a release whose files a runtime would not show as they
// are. Read first: plan.go, then tar.go. It imports cluster/model, messages and the types of the OCI project.
package image
