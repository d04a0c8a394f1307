package hub

import (
	"context"
	"io"
	"slices"
	"strings"

	"tiercel/cluster/access"
	"tiercel/httpapi/hub/card"
	"tiercel/httpapi/request"
	"tiercel/internal/data/download"
	"tiercel/internal/data/releases"
	"tiercel/messages"
)

// metadataReadBytes is the most that must arrive within one request timeout.
const metadataReadBytes = 256 << 10

// startMetadata begins to read the metadata of a release. The result waits for the part that the caller may see.
func (c call) startMetadata(r *messages.Release) func() card.Metadata {
	// In a listing, a repository without a current release has only its directory.
	if r.Id == "" {
		return func() card.Metadata { return card.Metadata{Tags: []string{}} }
	}
	key := card.Key{
		Tenant: c.Tenant(), Directory: r.Directory, ID: r.Id, Dataset: strings.HasPrefix(r.Directory, "/datasets/"),
	}
	// r has the id of the upstream's commit, which never changes. The id of the stored release changes as files are
	// fetched, so with it in the key the metadata is read again.
	if c.mirrored != nil {
		key.ID += c.mirrored.stored.Id // fetched weights add to the metadata
	}
	started := c.hub.cards.Start(c.Env.Base, c.Env.Config.Env, c.Owner(), key,
		&releaseFiles{env: c.Env, service: c.releases, release: r, mirrored: c.mirrored})
	return func() card.Metadata {
		decided := map[string]bool{} // a file may be the source of several parts, and is recorded once
		return started.Wait(func(name string) bool {
			if _, known := decided[name]; !known {
				decided[name], _ = c.Allows(access.Read, access.File, r.Directory+name) // false after an error
			}
			return decided[name]
		})
	}
}

// releaseFiles implements card.Files. It outlives its request.
type releaseFiles struct {
	env      *request.Env
	service  releases.Service
	release  *messages.Release
	mirrored *upstreamTree       // as in call
	root     *messages.ListReply // the first page; it answers most lookups
}

func (f *releaseFiles) list(ctx context.Context, req *messages.List) (*messages.ListReply, error) {
	ctx, cancel := context.WithTimeout(ctx, f.env.Config.RequestTimeout)
	defer cancel()
	return f.service.ListFiles(ctx, f.release, req)
}

// Root implements card.Files.
func (f *releaseFiles) Root(ctx context.Context) (names []string, _ error) {
	if f.root == nil {
		page, err := f.list(ctx, &messages.List{Delimiter: "/"})
		if err != nil {
			return nil, err
		}
		f.root = page
	}
	for _, file := range f.root.Files {
		names = append(names, file.Path[len(f.release.Directory):])
	}
	return names, nil
}

// Open implements card.Files.
func (f *releaseFiles) Open(ctx context.Context, name string) (_ *io.SectionReader, err error) {
	path := f.release.Directory + name
	page := f.root
	// The cached page answers only for a file in the root, and only if it is the whole root.
	if page == nil || page.Next != "" || strings.Contains(name, "/") {
		if page, err = f.list(ctx, &messages.List{Prefix: path, Limit: 1}); err != nil {
			return nil, err
		}
	}
	i := slices.IndexFunc(page.Files, func(file *messages.ListedFile) bool { return file.Path == path })
	if i < 0 {
		return nil, nil
	}
	stored := releases.StoredPath(f.release, path)
	row := page.Files[i].Row
	if f.mirrored != nil {
		ctx, cancel := context.WithTimeout(ctx, f.env.Config.RequestTimeout)
		defer cancel()
		if row, err = f.mirrored.storedRow(ctx, name); err != nil {
			return nil, err
		}
		if row == nil {
			return f.mirrored.open(ctx, name)
		}
	}
	// This read has no permit, because its result is cached for all callers. startMetadata decides for each of them
	// which files' metadata it sees.
	source := &download.Source{Gateway: f.env.Gateway, Tenant: f.service.Tenant, Path: stored, Row: row}
	return io.NewSectionReader(sourceReader{ctx, f.env, source}, 0, int64(row.SizeBytes)), nil
}

type sourceReader struct {
	ctx    context.Context
	env    *request.Env
	source *download.Source
}

// ReadAt implements io.ReaderAt for a range within the file.
func (s sourceReader) ReadAt(p []byte, offset int64) (n int, err error) {
	for n < len(p) && err == nil {
		ctx, cancel := context.WithTimeout(s.ctx, s.env.Config.RequestTimeout)
		var piece []byte
		piece, err = s.source.Read(ctx, offset+int64(n), offset+int64(len(p)), metadataReadBytes, nil)
		cancel()
		n += copy(p[n:], piece)
	}
	return n, err
}
