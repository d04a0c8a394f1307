// Package hub serves releases with the read protocol of the Hugging Face Hub, below /hub.
//
// The model org/name is the directory /models/org/name/, and a dataset is below /datasets/. A revision is the name or
// the id of a release, "main" is the current release, and the id serves as the commit hash. The package rejects all
// writes. docs/operations/hub.md says what clients can rely on.
//
// Read first: hub.go, then revision.go.
package hub
