package image

import (
	"crypto/sha256"
	"encoding/json"
	"time"

	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/specs-go"
	oci "github.com/opencontainers/image-spec/specs-go/v1"

	"tiercel/messages"
)

// architectures are those of the index. A runtime mounts only an image for its own platform, although the layers are
// the same for all.
var architectures = []string{"amd64", "arm64"}

// Document is a JSON blob of an image.
type Document struct {
	MediaType, Digest string
	JSON              []byte
}

// IsManifest reports whether clients fetch the document as a manifest, and not as a blob.
func (d Document) IsManifest() bool { return d.MediaType != oci.MediaTypeImageConfig }

// Documents returns the documents for layers that have digests. The first is the index. They have no name, no id and no
// real time, so equal files give equal digests in every release, directory and cluster.
func Documents(layers []*messages.ImageLayer) []Document {
	version := specs.Versioned{SchemaVersion: 2}
	root := oci.RootFS{Type: "layers"}
	var blobs []oci.Descriptor
	// The history and the times are optional, but podman cannot build on an image without them.
	var history []oci.History
	epoch := time.Unix(0, 0).UTC()
	for _, layer := range layers {
		// A layer is not compressed, so its digest is also that of its tar stream, the "diff id".
		root.DiffIDs = append(root.DiffIDs, digest.Digest(layer.Digest))
		history = append(history, oci.History{Created: &epoch, CreatedBy: "tiercel"})
		blobs = append(blobs, oci.Descriptor{
			MediaType: oci.MediaTypeImageLayer, Digest: digest.Digest(layer.Digest), Size: int64(layer.SizeBytes),
		})
	}

	index := oci.Index{Versioned: version, MediaType: oci.MediaTypeImageIndex}
	var others []Document
	for _, architecture := range architectures {
		platform := oci.Platform{OS: "linux", Architecture: architecture}
		config := encode(oci.MediaTypeImageConfig,
			oci.Image{Created: &epoch, Platform: platform, RootFS: root, History: history})
		manifest := encode(oci.MediaTypeImageManifest, oci.Manifest{
			Versioned: version, MediaType: oci.MediaTypeImageManifest, Config: config.descriptor(nil), Layers: blobs,
		})
		index.Manifests = append(index.Manifests, manifest.descriptor(&platform))
		others = append(others, manifest, config)
	}
	return append([]Document{encode(oci.MediaTypeImageIndex, index)}, others...)
}

func encode(mediaType string, value any) Document {
	text, err := json.Marshal(value)
	if err != nil {
		panic(err) // these types have only strings, numbers and a valid time
	}
	sum := sha256.Sum256(text)
	return Document{MediaType: mediaType, Digest: Digest(sum[:]), JSON: text}
}

func (d Document) descriptor(platform *oci.Platform) oci.Descriptor {
	return oci.Descriptor{
		MediaType: d.MediaType, Digest: digest.Digest(d.Digest), Size: int64(len(d.JSON)), Platform: platform,
	}
}

// Digest returns a SHA-256 in the notation of OCI.
func Digest(sum []byte) string { return digest.NewDigestFromBytes(digest.SHA256, sum).String() }
