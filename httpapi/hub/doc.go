// Package hub serves and publishes releases with the protocol of the Hugging Face Hub, below /hub.
//
// The model org/name is the directory /models/org/name/, and a dataset is below /datasets/. A revision is the name or
// the id of a release, "main" is the current release, and the id serves as the commit hash. A commit makes a release.
// docs/operations/hub.md and hub-push.md say what clients can rely on.
//
// A load is the series of requests with which a library reads one model; all of them must get the same release (package
// load). A pending object is a file that was uploaded by its SHA-256 and that no commit has named yet. A ticket
// replaces the token in an upload URL. A mirrored release is a commit of an upstream hub, whose files are fetched on
// demand.
//
// Read first: routes.go, then hub.go and push.go.
package hub
