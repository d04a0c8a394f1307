// Package images finds, requests and reads the OCI images of releases, for the registry, REST, the image job and the
// simulator (docs/design.md "Images"). Package cluster/image defines their bytes.
//
// No image is stored. A layer is assembled from the files of its release for each read. The catalog has only the
// digests, which the image job (internal/data/mover) computes once for each release.
//
// Read first: service.go, then layer.go.
package images
