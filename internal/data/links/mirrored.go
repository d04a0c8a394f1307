package links

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"

	"tiercel/cluster/mirroring"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/internal/data/download"
	"tiercel/internal/data/upstream"
	"tiercel/messages"
)

// A mirrored release is a copy of a commit of another hub, the upstream. Its listing is one of its files, and has the
// names, sizes and hashes of all files of that commit; the release may have only some of them. The catalog binds a
// mirrored commit to its listing, but cannot read it. So the node that receives the record of a mirrored release
// compares the files with the listing, as the mirror does with those of the upstream.

const (
	maxListingBytes = 16 << 20
	maxMatches      = 4 * upstream.MaxListedFiles // each takes about 100 bytes
)

var (
	errUnlisted   = errors.New("the release contradicts its listing")
	errIncomplete = errors.New(incomplete)
)

// verifiedRelease has all that a successful comparison depends on. The catalog checks the files against the digest.
type verifiedRelease struct {
	tenant, path, digest string
	upstreamFiles        uint64
}

// checkMirrored reports whether an offered entry is a mirrored release that contradicts its listing. It can return
// errHashing. alone says that the offer has no other entries; otherwise the catalog only asks for the release.
//
// If the files cannot be compared yet, it removes the digest from the record. The catalog then asks for the files, but
// cannot accept the release, even if they arrive meanwhile.
func (s *Service) checkMirrored(
	ctx context.Context, ref *messages.LinkRef, e *messages.LinkEntry, alone bool,
) (bool, error) {
	if !e.GetRelease().Mirrored() {
		return false, nil
	}
	err := errIncomplete
	if alone {
		// The query fails unless the link exists and covers the path. Its result is not needed.
		inScope := &messages.LinkQuery{Of: messages.LinkQuery_PATHS, Paths: []string{e.Path}}
		if _, err := s.cfg.Cluster.ReadLink(ctx, ref, inScope, false); err != nil {
			return false, err
		}
		offered := verifiedRelease{ref.Tenant, e.Path, e.Release.Digest, e.Release.UpstreamFiles}
		if s.lastVerified.Load() == offered { // a long activation repeats its offer
			return false, nil
		}
		place, _ := release.Parse(e.Path)
		if err = s.compareWithListing(ctx, ref.Tenant, place.Directory, e.Release); err == nil {
			s.lastVerified.Store(offered)
		}
	}
	if errors.Is(err, errHashing) {
		return false, err
	}
	if err != nil {
		e.Release.Digest = ""
	}
	return errors.Is(err, errUnlisted), nil
}

// compareWithListing returns nil if the digest of a release covers only a listing, and files that this lists.
func (s *Service) compareWithListing(ctx context.Context, tenant, dir string, r *messages.Release) error {
	stored := release.FilesDir(dir, r.Key)
	until := s.cfg.Env.Now().Add(stepsFor)
	files, err := s.arrivedFiles(ctx, tenant, stored, r)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(files, func(f *messages.ListedFile) bool { return f.Path == model.MirrorListing })
	if i < 0 || files[i].Row.SizeBytes > maxListingBytes {
		return errUnlisted
	}
	var content bytes.Buffer
	if err := s.copyArrived(ctx, tenant, stored, files[i], &content); err != nil {
		return err
	}
	listing, err := upstream.ReadListing(&content, mirroring.RepoAt(dir), upstream.MaxListedFiles)
	if err != nil || uint64(len(listing)) != r.UpstreamFiles {
		return errUnlisted
	}
	for _, f := range slices.Delete(files, i, i+1) {
		listed, found := upstream.Find(listing, f.Path)
		if !found || uint64(listed.Size) != f.Row.SizeBytes {
			return errUnlisted
		}
		if s.matches.has(listed, f.Row.SHA256()) {
			continue
		}
		// A listed SHA-256 would have matched above. Only a Git SHA-1 must be computed from the content.
		if listed.Algorithm() == upstream.SHA256 {
			return errUnlisted
		}
		verifier := listed.NewVerifier()
		if err := s.copyArrived(ctx, tenant, stored, f, verifier); err != nil {
			return err
		}
		sum, err := verifier.Verify()
		if err != nil {
			return errUnlisted
		}
		s.matches.add(listed, sum)
		// The repeated offer continues here, because matches remembers the files that were compared.
		if s.cfg.Env.Now().After(until) {
			return errHashing
		}
	}
	return nil
}

// arrivedFiles returns the files of a stored directory with relative paths, if they have the digest of a release.
func (s *Service) arrivedFiles(
	ctx context.Context, tenant, stored string, r *messages.Release,
) (files []*messages.ListedFile, _ error) {
	found := &messages.Release{}
	for after, more := "", true; more; more = after != "" && len(files) <= upstream.MaxListedFiles {
		page, err := s.cfg.Cluster.List(ctx,
			&messages.List{Tenant: tenant, Prefix: stored, After: after, Limit: model.MaxListLimit})
		if err != nil {
			return nil, err
		}
		for _, f := range page.Files {
			relative := &messages.ListedFile{Path: strings.TrimPrefix(f.Path, stored), Row: f.Row}
			release.AddFile(found, relative)
			files = append(files, relative)
		}
		after = page.Next
	}
	if !release.Intact(r, found) {
		return nil, errIncomplete
	}
	return files, nil
}

// copyArrived writes the content of a result of arrivedFiles to w. It fails if the peer has replaced the file since.
func (s *Service) copyArrived(ctx context.Context, tenant, stored string, f *messages.ListedFile, w io.Writer) error {
	stat, err := s.cfg.Cluster.Stat(ctx, tenant, stored+f.Path, false) // a listed row has no extents
	if err != nil {
		return err
	}
	if !bytes.Equal(stat.Row.SHA256(), f.Row.SHA256()) {
		return errIncomplete
	}
	source := &download.Source{Gateway: s.cfg.Cluster, Tenant: tenant, Path: stored + f.Path, Row: stat.Row}
	defer source.Close(ctx)
	return source.CopyTo(ctx, w)
}

// matches remembers the Git SHA-1 of content by its SHA-256, so that a repeated offer or a grown release does not read
// a file again.
type matches struct {
	mu   sync.Mutex
	sums map[string]string
}

// has reports whether the content with a SHA-256 is known to be that of a listed file.
func (m *matches) has(listed upstream.File, sha256 []byte) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return listed.Sum == hex.EncodeToString(sha256) || listed.Sum == m.sums[string(sha256)]
}

func (m *matches) add(listed upstream.File, sha256 []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.sums == nil || len(m.sums) == maxMatches {
		m.sums = map[string]string{}
	}
	m.sums[string(sha256)] = listed.Sum
}
