package tiercel

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

// Manifest has files of a release with their SHA-256s, in the byte order of their paths.
type Manifest []api.FileDetails

func (m Manifest) find(path string) (api.FileDetails, bool) {
	i, found := slices.BinarySearchFunc(m, path, func(f api.FileDetails, path string) int {
		return strings.Compare(f.Path, path)
	})
	if !found {
		return api.FileDetails{}, false
	}
	return m[i], true
}

// Digest returns the digest of a release of dir that has exactly these files, or "" if there can be no such release.
func (m Manifest) Digest(dir string) (digest string) {
	for _, f := range m {
		relative, inside := strings.CutPrefix(f.Path, dir)
		sum, err := hex.DecodeString(f.SHA256)
		if !inside || err != nil || len(sum) != sha256.Size {
			return ""
		}
		digest = model.AddToDigest(digest, relative, uint64(f.SizeBytes), sum)
	}
	return digest
}

// Manifest returns the files below a prefix as the server states them. c must come from InRelease.
func (c *Client) Manifest(ctx context.Context, prefix string) (m Manifest, err error) {
	op := "list " + prefix
	var paths []string
	for e, err := range c.List(ctx, prefix, "") {
		if err != nil {
			return nil, err
		}
		if len(paths) == model.MaxReleaseFiles {
			return nil, model.Errorf(model.CodeCorrupt, op, "the server lists more files than a release can have")
		}
		// The listing has no delimiter, so each entry is a file. It lacks the hashes, which StatMany adds below.
		paths = append(paths, e.File.Path)
	}
	for chunk := range slices.Chunk(paths, model.MaxListLimit) {
		files, err := c.StatMany(ctx, chunk)
		if err != nil {
			return nil, err
		}
		// The files were just listed, so one that StatMany leaves out is taken to be one that the token may not read.
		if len(files) != len(chunk) {
			return nil, model.Errorf(model.CodePermissionDenied, op, "this token may not read some of the files")
		}
		m = append(m, files...)
	}
	return m, nil
}

// Verified lists all files of a release, and returns corrupt unless they give r.ID. The returned client is that of
// InRelease, but its Get accepts only the listed content. The caller must compare r.ID with the id that it expects.
func (c *Client) Verified(ctx context.Context, r api.Release) (*Client, Manifest, error) {
	in := c.InRelease(r.ID)
	m, err := in.Manifest(ctx, r.Directory)
	if err != nil {
		return nil, nil, err
	}
	digest := m.Digest(r.Directory)
	// The id of a release is a hash over its files, parent and message, so it vouches for the whole list.
	if digest == "" || model.CommitID(r.Directory, digest, r.Parent, r.Message) != r.ID {
		return nil, nil, model.Errorf(model.CodeCorrupt, "verify "+r.Directory,
			"the files that the server lists do not have the id %s; the server or a proxy has changed them", r.ID)
	}
	in.manifest = m
	return in, m, nil
}
