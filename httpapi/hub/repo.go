package hub

import (
	"context"
	"strings"
	"time"

	"tiercel/cluster/access"
	"tiercel/httpapi/hub/card"
	"tiercel/internal/data/releases"
	"tiercel/messages"
)

// The protocol has no pages for the files in the description of a repository, so a large release is described without
// them. Clients then list its tree. A shortened list would make them download a part of the release without an error.
const (
	maxSiblings         = 10_000
	maxSiblingPathBytes = 1 << 20
)

// sibling is the protocol's name for a file in the description of a repository.
type sibling struct {
	Path   string      `json:"rfilename"`
	Size   uint64      `json:"size"`
	BlobID string      `json:"blobId,omitempty"`
	LFS    *siblingLFS `json:"lfs,omitempty"`
}

// siblingLFS is lfsEntry with other JSON names.
type siblingLFS struct {
	SHA256      string `json:"sha256"`
	Size        uint64 `json:"size"`
	PointerSize int    `json:"pointerSize"`
}

// repoInfo describes a repository at one release.
type repoInfo struct {
	ID        string `json:"id"`
	Key       string `json:"_id"` // the id in @huggingface/hub
	Author    string `json:"author,omitempty"`
	Commit    string `json:"sha,omitempty"`
	Modified  string `json:"lastModified,omitempty"`
	SizeBytes uint64 `json:"mainSize,omitempty"`
	Private   bool   `json:"private"`
	Gated     bool   `json:"gated"`
	Disabled  bool   `json:"disabled"`
	Downloads int    `json:"downloads"`
	Likes     int    `json:"likes"`
	card.Metadata
	Siblings []sibling `json:"siblings"`
}

// describeRepo returns the description without its files. Downloads and likes are not counted.
func (c call) describeRepo(repo string, r *messages.Release, m card.Metadata) repoInfo {
	info := repoInfo{
		ID: repo, Key: repo, Commit: releases.CommitID(r), SizeBytes: r.SizeBytes, Metadata: m,
		Private: !c.MayBePublic(r.Directory),
	}
	if org, _, found := strings.Cut(repo, "/"); found {
		info.Author = org
	}
	// In a listing, a repository without a current release has no id and no time.
	if r.Id != "" {
		info.Modified = createdAt(r)
	}
	return info
}

// sendInfo answers with the description of a repository at one release.
func (c call) sendInfo(r *messages.Release) error {
	metadata := c.startMetadata(r)
	// With "blobs", the client asks for the hashes of the files. This request has needed only the right to list. A hash
	// confirms a guess of the content, so it also needs the right to read its file.
	blobs := c.flag("blobs")
	siblings, err := siblingsOf(c.Context(), c.releases, r, func(path string) bool {
		return blobs && c.May(access.Read, access.File, path)
	})
	if err != nil {
		return err
	}
	info := c.describeRepo(c.repo, r, metadata())
	info.Siblings = siblings
	// The datasets library pushes to this id, and needs an organization in it, so "llm" becomes "_/llm".
	if c.kind == "datasets" {
		info.ID = c.fullName()
	}
	return c.AnswerValue(info)
}

// siblingsOf returns all files of a release, or nil if they exceed the limits.
func siblingsOf(
	ctx context.Context, s releases.Service, r *messages.Release, withHashes func(path string) bool,
) (all []sibling, _ error) {
	bytes := 0
	// A release with too many files is not listed at all: the loop does not run.
	for after, more := "", r.Files <= maxSiblings; more; more = after != "" {
		page, err := s.ListFiles(ctx, r, &messages.List{After: after})
		if err != nil {
			return nil, err
		}
		for _, f := range page.Files {
			file := sibling{Path: f.Path[len(r.Directory):], Size: f.Row.GetSizeBytes()}
			if withHashes(f.Path) {
				e := fileEntry(file.Path, f.Row)
				file.BlobID = e.OID
				file.LFS = (*siblingLFS)(e.LFS)
			}
			all = append(all, file)
			bytes += len(f.Path)
		}
		if bytes > maxSiblingPathBytes {
			return nil, nil
		}
		after = page.Next
	}
	return all, nil
}

// createdAt returns the time of a release in the only form that clients parse.
func createdAt(r *messages.Release) string {
	return time.UnixMilli(r.CreatedUnixMs).UTC().Format("2006-01-02T15:04:05.000Z")
}
