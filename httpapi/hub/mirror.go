package hub

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/valyala/fasthttp"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/mirroring"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/httpapi/files"
	"tiercel/httpapi/parse"
	"tiercel/internal/data/mirror"
	"tiercel/internal/data/releases"
	"tiercel/internal/data/upstream"
	"tiercel/internal/trust/audit"
	"tiercel/messages"
)

func (c call) upstreamRepo() mirroring.Repo { return mirroring.Repo{Kind: c.kind, Name: c.repo} }

// checkNotMirrored rejects a change of a repository that the mirror owns.
func (c call) checkNotMirrored() error {
	if owns, err := c.Env.Config.Mirror.Owns(c.Context(), c.Tenant(), c.upstreamRepo()); !owns {
		return err
	}
	return model.Errorf(model.CodePermissionDenied, "push",
		"%s is mirrored from an upstream hub, and is read-only; push to another name", c.repo)
}

func (c call) mirrorRequest() mirror.Request {
	revision := cmp.Or(c.step.release, c.ref())
	// The mirror stores tags and branches alike, and "latest" has another meaning here than upstream. So a revision
	// that states its kind, or is "latest", goes to the upstream as the client has written it.
	if release.Revision(c.revision).IsTag() || mirroring.IsAlwaysForwarded(c.revision) {
		revision = c.revision
	} else if revision == model.LatestRelease {
		revision = mirroring.Main
	}
	// What the mirror does for this request is audited under the caller's name, but as the route "mirror".
	by := *c.AuditAction()
	by.Method = ""
	by.Route = "mirror"
	return mirror.Request{
		Tenant: c.Tenant(), Repo: c.upstreamRepo(), Revision: revision, By: by, Author: audit.Author(by),
		Via: string(c.HTTP.Request.Header.Peek(upstream.HeaderVia)), Owner: c.Owner(),
	}
}

// ensureMirrored lets the mirror create the release of the request's revision. It returns the upstream's commit if the
// revision does not name that release afterwards, as for an abbreviated hash. Otherwise, and for a repository that is
// not mirrored, it returns "".
func (c call) ensureMirrored() (commit string, err error) {
	if m := c.Env.Config.Mirror; m.Allows(c.Tenant(), c.upstreamRepo()) {
		commit, err = m.Ensure(c.Context(), c.mirrorRequest())
	}
	return commit, c.explainFetch(err)
}

// explainFetch returns an error of the mirror, which may be nil, in the form that clients show.
func (c call) explainFetch(err error) error {
	if err == nil {
		return nil
	}
	message := c.repo + ": " + messages.FromError(err).Message
	switch {
	case model.ReasonOf(err) == upstream.ReasonNoRevision:
		return notFound(c.Call, revisionNotFound, "%s", message)
	case model.CodeOf(err) == model.CodeNotFound:
		return notFound(c.Call, repoNotFound, "%s", message)
	}
	c.HTTP.Response.Header.Set("X-HF-Warning", c.filesURL()+"; "+headerText(message)) // see advise
	return err
}

// sendMirroredRefs is sendRefs for a repository that may not be mirrored yet.
func (c call) sendMirroredRefs() error {
	if _, err := c.ensureMirrored(); err != nil {
		// The refs that are stored already are served even if the upstream fails.
		if all, _ := c.releases.List(c.Context(), c.directory()); len(all) == 0 {
			return err
		}
		c.HTTP.Response.Header.Del("X-Error-Code") // only main is missing
	}
	return c.sendRefs(c.Env.Config.Mirror.Refs(c.Context(), c.mirrorRequest()))
}

// upstreamTree is a store in which a mirrored release has all files of its commit. The rows have no content.
type upstreamTree struct {
	releases.Store
	*mirror.Commit
	stored *messages.Release
}

// showWhole makes the call see the whole commit of a mirrored release, and returns the release as clients know it.
func (c *call) showWhole(r *messages.Release) (*messages.Release, error) {
	commit, err := c.Env.Config.Mirror.Commit(c.Context(), c.mirrorRequest(), r)
	if err != nil {
		return nil, err
	}
	c.mirrored = &upstreamTree{c.releases.Store, commit, r}
	c.releases.Store = c.mirrored
	r = proto.CloneOf(r)
	r.Id = commit.ID
	r.Files = uint64(len(commit.Files))
	r.SizeBytes = uint64(commit.SizeBytes())
	// The copy has all files of the commit, so it must not count as partial. Listings of a partial release are
	// rejected.
	r.UpstreamFiles = 0
	return r, nil
}

// List returns a page of the commit.
func (t *upstreamTree) List(_ context.Context, q *messages.List) (*messages.ListReply, error) {
	page := &messages.ListReply{}
	dir := t.stored.Directory
	last := q.After
	prefix := strings.TrimPrefix(q.Prefix, dir)
	limit := int(cmp.Or(q.Limit, model.MaxListLimit))
	for _, file := range upstream.WithPrefix(t.Files, prefix) {
		path := dir + file.Path
		folder, _, grouped := strings.Cut(file.Path[len(prefix):], "/")
		if grouped = grouped && q.Delimiter != ""; grouped {
			path = dir + prefix + folder + "/"
		}
		switch {
		// This skips the earlier pages, and the further files of a directory that is already in this one.
		case path <= last:
			continue
		case len(page.Files)+len(page.Prefixes) == limit:
			page.Next = last
			return page, nil
		case grouped:
			page.Prefixes = append(page.Prefixes, path)
		default:
			row := &messages.FileRow{SizeBytes: uint64(file.Size), Meta: map[string]string{listedOID: file.Sum}}
			page.Files = append(page.Files, &messages.ListedFile{Path: path, Row: row})
		}
		last = path
	}
	return page, nil
}

// listedOID is the metadata entry with the upstream's hash in a row of upstreamTree. No stored row can have this key,
// because it is not UTF-8.
const listedOID = "\xffoid"

// oidOf returns the hash by which clients know a file: the one that an upstream has listed, or else its SHA-256.
func oidOf(row *messages.FileRow) string {
	return cmp.Or(row.GetMeta()[listedOID], sha256Of(row))
}

// maxCardFileBytes limits a file that is fetched only to describe its repository.
const maxCardFileBytes = 1 << 20

// open is card.Files.Open for a file that the release lacks. It fetches small files, but no weights.
func (t *upstreamTree) open(ctx context.Context, name string) (*io.SectionReader, error) {
	file, listed := t.File(name)
	if !listed || file.Size > maxCardFileBytes || strings.Contains(name, ".safetensors") {
		return nil, nil
	}
	r, err := t.Open(ctx, file, 0, file.Size)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	var content []byte
	err = r.Send(func(p []byte) error { content = append(content, p...); return nil })
	return io.NewSectionReader(bytes.NewReader(content), 0, file.Size), err
}

// storedRow returns the row of a file of the commit, or nil if the release lacks it.
func (t *upstreamTree) storedRow(ctx context.Context, path string) (*messages.FileRow, error) {
	file, _ := t.File(path)
	found, err := t.In(ctx, t.stored, file)
	return found.GetRow(), err
}

// sendFetched answers with a file that its release lacks. GET fetches it. The caller must have called
// translateConditions, after which only "*" matches the file.
func (c call) sendFetched(etag string) error {
	match, err := parse.ReadTagList("If-Match", c.Headers.IfMatch)
	if err != nil {
		return err
	}
	if match.Given && !match.Any {
		return model.Errorf(model.CodePreconditionFailed, "get", "the file is not the version that was asked for")
	}
	h := &c.HTTP.Response.Header
	h.Set("ETag", etag)
	if string(c.Headers.IfNoneMatch) == "*" {
		h.SetStatusCode(fasthttp.StatusNotModified)
		return nil
	}

	file, _ := c.mirrored.File(c.path)
	h.SetContentType("application/octet-stream")
	h.SetCanonical(files.HeaderNoSniff, files.ValueNoSniff)
	c.adaptDownload(file.Size == 0)
	if c.HTTP.IsHead() {
		c.mirrored.Anticipate(c.Context(), file)
		h.SetContentLength(int(file.Size))
		return nil
	}
	span := parse.Span{To: file.Size}
	status := fasthttp.StatusOK
	// The range applies if If-Range is absent or names this file. A request for several ranges gets the whole file.
	if c.Headers.Range != nil && file.Size > 0 && cmp.Or(string(c.Headers.IfRange), etag) == etag {
		spans, err := parse.Range(c.Headers.Range, file.Size)
		if err != nil {
			return err
		}
		if len(spans) == 1 {
			span = spans[0]
			status = fasthttp.StatusPartialContent
		}
	}
	content, err := c.mirrored.Open(c.BaseContext(), file, span.From, span.To)
	if err != nil {
		return c.explainFetch(err)
	}
	if status == fasthttp.StatusPartialContent {
		h.Set("Content-Range", fmt.Sprintf("bytes %d-%d/%d", span.From, span.To-1, file.Size))
	}
	h.SetStatusCode(status)
	h.Set("X-Accel-Buffering", "no") // for nginx
	route := c.Route
	start := c.Start
	ended := func() { route.Metrics.Observe(status, time.Since(start)) }
	// The request ends when its body is closed. c is reused before that, so ended has copies of what it needs.
	c.Streaming = true
	c.HTTP.Response.ImmediateHeaderFlush = true
	c.Stream(fetchedBody{content, c.HTTP.Conn(), ended}, span.Bytes())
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
