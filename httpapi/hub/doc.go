// Package hub serves and publishes releases with the protocol of the Hugging Face Hub, below /hub.
//
// The model org/name is the directory /models/org/name/, and a dataset is below /datasets/. A revision is the name or
// the id of a release, "main" is the current release, and the id serves as the commit hash. A commit makes a
// release. docs/operations/hub.md and hub-push.md say what clients can rely on.
//
// Read first: routes.go, then hub.go and push.go.
package hub
