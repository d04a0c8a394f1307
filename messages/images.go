package messages

import (
	"slices"

	"tiercel/cluster/model"
)

// Limits of an ImageRow.
const (
	maxImageDocuments    = 16
	maxImageProblemBytes = 2 * model.MaxStoredPathBytes
)

// MaxImageFailureBytes limits PendingImageRow.Failure.
const MaxImageFailureBytes = 1_000

// Finished reports whether the image job has nothing more to do for a row, which may be nil.
func (r *ImageRow) Finished() bool { return r.Digest() != "" || r.GetProblem() != "" }

// Digest returns the digest by which clients pin the image, or "" if there is none. r may be nil.
func (r *ImageRow) Digest() string {
	if len(r.GetDocuments()) == 0 {
		return ""
	}
	return r.Documents[0]
}

// Names returns the texts by which an ImageQuery finds a row, which may be nil: the digests of its documents, and the
// digest and the content of each layer that is hashed.
func (r *ImageRow) Names() []string {
	names := slices.Clone(r.GetDocuments())
	for _, layer := range r.GetLayers() {
		if layer.Digest != "" {
			names = append(names, layer.Digest, layer.Content)
		}
	}
	return names
}

// LayerBytes returns the size of the layers that have a digest, and of all layers. r may be nil.
func (r *ImageRow) LayerBytes() (hashed, total uint64) {
	for _, layer := range r.GetLayers() {
		total += layer.SizeBytes
		if layer.Digest != "" {
			hashed += layer.SizeBytes
		}
	}
	return hashed, total
}

// Valid reports whether a row, which may be nil, is well-formed and within its limits.
func (r *ImageRow) Valid() bool {
	if r.GetProblem() != "" {
		return len(r.Problem) <= maxImageProblemBytes && len(r.Layers) == 0 && len(r.Documents) == 0
	}
	if n := len(r.GetLayers()); n == 0 || n > model.MaxImageLayers || len(r.Documents) > maxImageDocuments {
		return false
	}
	for _, layer := range r.Layers {
		mayLackDigest := layer.Digest == "" && len(r.Documents) == 0
		if !model.IsReleaseID(layer.Content) || len(layer.FirstPath) > model.MaxStoredPathBytes ||
			(!mayLackDigest && !model.IsReleaseDigest(layer.Digest)) {
			return false
		}
	}
	return !slices.ContainsFunc(r.Documents, func(digest string) bool { return !model.IsReleaseDigest(digest) })
}

// Sources returns the releases from which a layer that was found by its digest can be read, the best one first.
func (f *FoundImage) Sources() []*Release { return append([]*Release{f.Release}, f.Alternatives...) }
