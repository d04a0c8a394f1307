// Package registry serves releases as container images, below /v2/. It implements the pull and the tag listing of the
// OCI distribution specification (https://github.com/opencontainers/distribution-spec/blob/v1.1.1/spec.md), and the
// state of an image in the REST API. docs/operations/images.md says what clients can rely on.
//
// The repository models/acme/llm is the directory /models/acme/llm/, in any case. A tag is a ref of a release. A blob
// is a layer or a configuration. Every request names its repository, and is authorized for that directory alone.
//
// It rejects pushes and deletions. Read first: routes.go, then pull.go.
package registry
