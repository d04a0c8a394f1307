package hub

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/mirroring"
	"tiercel/cluster/model"
	"tiercel/httpapi/files"
	"tiercel/httpapi/parse"
	"tiercel/internal/data/mirror"
	"tiercel/internal/data/upstream"
	"tiercel/messages"
)

// maxFetchedEntries limits a listing during a fetch. It has one page, because a cursor would not survive the publish.
const maxFetchedEntries = 20_000

func (c call) upstreamRepo() mirroring.Repo { return mirroring.Repo{Kind: c.kind, Name: c.repo} }

// checkNotMirrored rejects a change of a repository that the mirror owns.
func (c call) checkNotMirrored() error {
	if owns, err := c.Env.Config.Mirror.Owns(c.Context(), c.Tenant(), c.upstreamRepo()); !owns {
		return err
	}
	return model.Errorf(model.CodePermissionDenied, "push",
		"%s is mirrored from an upstream hub, and is read-only; push to another name", c.repo)
}

// findFetch returns the fetch that serves the request, or nil if releases do.
func (c call) findFetch() (*mirror.Fetch, error) {
	m := c.Env.Config.Mirror
	if !m.Allows(c.Tenant(), c.upstreamRepo()) {
		return nil, nil
	}
	revision := cmp.Or(c.step.release, c.ref())
	if revision == model.LatestRelease {
		revision = mirroring.Main
	}
	f, err := m.Find(c.Context(), mirror.Request{
		Tenant: c.Tenant(), Repo: c.upstreamRepo(), By: *c.AuditAction(),
		Revision: revision,
		Via:      string(c.HTTP.Request.Header.Peek(upstream.HeaderVia)),
	})
	if err == nil {
		return f, nil
	}
	message := c.repo + ": " + messages.FromError(err).Message
	switch {
	case model.ReasonOf(err) == upstream.ReasonNoRevision:
		return nil, notFound(c.Call, revisionNotFound, "%s", message)
	case model.CodeOf(err) == model.CodeNotFound:
		return nil, notFound(c.Call, repoNotFound, "%s", message)
	}
	c.HTTP.Response.Header.Set("X-HF-Warning", c.filesURL()+"; "+headerText(message)) // see advise
	return nil, err
}

// sendFetched is send for a commit that is being fetched.
func (c call) sendFetched(f *mirror.Fetch) (err error) {
	r := &messages.Release{Directory: c.directory(), Name: f.Commit, Id: f.Commit, CreatedUnixMs: c.Start.UnixMilli()}
	for _, file := range f.Files {
		r.SizeBytes += uint64(file.Size)
	}
	defer func() { c.recordStep(c.step, r, err) }()
	c.HTTP.Response.Header.Set("X-Repo-Commit", f.Commit)
	switch c.resource {
	case "resolve":
		if found := upstream.WithPrefix(f.Files, c.path); len(found) > 0 && found[0].Path == c.path {
			return c.sendFetchedFile(f, found[0])
		}
		return c.noEntry(r)
	case "tree":
		return c.sendFetchedTree(r, f.Files)
	case "paths-info":
		return c.sendFetchedPaths(r, f.Files)
	case "commits":
		return c.sendCommits(r)
	}
	siblings := make([]sibling, len(f.Files))
	for i, file := range f.Files {
		siblings[i] = sibling{Path: file.Path, Size: uint64(file.Size)}
	}
	return c.answer(map[string]any{
		"id": c.repo, "sha": f.Commit, "lastModified": createdAt(r), "siblings": siblings, "tags": []string{},
		"private": true,
	})
}

func fetchedEntry(file upstream.File) entry {
	e := entry{Type: "file", Path: file.Path, Size: uint64(file.Size), OID: file.ID[:40]}
	switch file.Algorithm {
	case upstream.SHA256:
		e.LFS = newLFSEntry(file.Sum, e.Size)
	case upstream.CRC32C:
		e.CRC32C = file.Sum
	}
	return e
}

func (c call) sendFetchedTree(r *messages.Release, all []upstream.File) error {
	var entries []entry
	prefix, previous, recursive := model.AsDirectory(c.path), "", c.recursive()
	for _, file := range upstream.WithPrefix(all, prefix) {
		listed := true
		for i := len(prefix); i < len(file.Path) && listed; i++ {
			if file.Path[i] != '/' {
				continue
			}
			if !strings.HasPrefix(previous, file.Path[:i+1]) {
				entries = append(entries, directoryEntry(r, file.Path[:i]))
			}
			listed = recursive
		}
		if listed {
			entries = append(entries, fetchedEntry(file))
		}
		if len(entries) > maxFetchedEntries {
			return model.Errorf(model.CodeOverloaded, "read hub", "%s is still being fetched; try again", c.repo)
		}
		previous = file.Path
	}
	if entries == nil {
		return c.noEntry(r)
	}
	return c.sendEntries(r, entries, false)
}

func (c call) sendFetchedPaths(r *messages.Release, all []upstream.File) error {
	paths, err := c.readPaths()
	if err != nil {
		return err
	}
	entries := []entry{}
	for _, path := range paths {
		path = strings.Trim(path, "/")
		if found := upstream.WithPrefix(all, path); len(found) > 0 && found[0].Path == path {
			entries = append(entries, fetchedEntry(found[0]))
		} else if len(upstream.WithPrefix(all, path+"/")) > 0 {
			entries = append(entries, directoryEntry(r, path))
		}
	}
	return c.sendEntries(r, entries, false)
}

func (c call) sendFetchedFile(f *mirror.Fetch, file upstream.File) error {
	h, etag := &c.HTTP.Response.Header, `"`+file.ID+`"`
	h.Set("ETag", etag)
	h.Set("X-Linked-Etag", etag)
	h.Set("X-Linked-Size", strconv.FormatInt(file.Size, 10))
	h.SetContentType("application/octet-stream")
	h.SetCanonical(files.HeaderNoSniff, files.ValueNoSniff)
	switch {
	case c.HTTP.IsHead() && c.revision != f.Commit: // see sendFile
		h.Set("Location", c.filesURL()+f.Commit+"/"+escape(c.path))
		h.SetStatusCode(fasthttp.StatusTemporaryRedirect)
		return nil
	case c.HTTP.IsHead():
		h.SetContentLength(int(file.Size))
		return nil
	}
	span, status := parse.Span{To: file.Size}, fasthttp.StatusOK
	if c.Headers.Range != nil && cmp.Or(string(c.Headers.IfRange), etag) == etag {
		spans, err := parse.Range(c.Headers.Range, file.Size)
		if err != nil {
			return err
		}
		if len(spans) == 1 {
			span, status = spans[0], fasthttp.StatusPartialContent
		}
	}
	content, err := f.Open(c.BaseContext(), file, span.From, span.To)
	if err != nil {
		return err
	}
	if status == fasthttp.StatusPartialContent {
		h.Set("Content-Range", fmt.Sprintf("bytes %d-%d/%d", span.From, span.To-1, file.Size))
	}
	h.SetStatusCode(status)
	h.Set("X-Accel-Buffering", "no") // for nginx
	route, start := c.Route, c.Start
	ended := func() { route.Metrics.Observe(status, time.Since(start)) }
	c.Streaming, c.HTTP.Response.ImmediateHeaderFlush = true, true
	c.HTTP.SetBodyStream(fetchedBody{content, c.HTTP.Conn(), ended}, int(span.Bytes()))
	return nil
}

// fetchedBody is the body of a file that is being fetched.
type fetchedBody struct {
	content *mirror.Reader
	conn    io.Writer
	ended   func()
}

// Read is never called, because the server prefers WriteTo.
func (fetchedBody) Read([]byte) (int, error) { return 0, errors.ErrUnsupported }

// WriteTo writes to the connection, after the header was flushed. The server's writer would buffer the single bytes
// that prevent a timeout, and cannot be flushed.
func (b fetchedBody) WriteTo(io.Writer) (total int64, _ error) {
	err := b.content.Send(func(p []byte) error {
		n, err := b.conn.Write(p)
		total += int64(n)
		return err
	})
	return total, err
}

// Close implements io.Closer.
func (b fetchedBody) Close() error {
	b.ended()
	return b.content.Close()
}
