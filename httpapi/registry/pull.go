package registry

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	distribution "github.com/opencontainers/distribution-spec/specs-go/v1"
	"github.com/valyala/fasthttp"

	"tiercel/cluster/access"
	"tiercel/cluster/image"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/httpapi/files"
	"tiercel/httpapi/parse"
	"tiercel/internal/data/download"
	"tiercel/internal/data/images"
	"tiercel/internal/data/releases"
	"tiercel/internal/trust/permit"
	"tiercel/messages"
)

// patience is how long a first pull waits for the image job before it gets 429. containerd and many proxies give up on
// a response after 30 s.
const patience = 20 * time.Second

// authorize finds the directory of the repository, and returns the permit for its files.
func (c *call) authorize(op *access.Operation) (permit.Permit, error) {
	written := "/" + c.repository + "/"
	var err error
	c.directory, err = c.images.Directory(c.Context(), c.repository, readable(c.Call))
	if c.directory != "" {
		return c.Permit(op, access.Tree, c.directory)
	}
	if model.ReasonOf(err) == images.ReasonAmbiguous {
		return permit.Permit{}, err
	}
	// A caller who may not read the directory gets the same answer whether or not it exists, in whichever spelling.
	if denied := c.Authorize(op, access.Tree, written); denied != nil {
		return permit.Permit{}, denied
	}
	if err != nil {
		return permit.Permit{}, err
	}
	return permit.Permit{}, failure(codeNameUnknown, model.CodeNotFound,
		"the tenant %q has no releases of %s; publish one with: tiercel put DIR %[2]s --release NAME",
		c.Tenant(), strings.TrimSuffix(written, "/"))
}

// waiting runs a lookup that may wait for the image job. Meanwhile the request takes no slot from others.
func (c *call) waiting(
	find func(context.Context, time.Duration) (*messages.FoundImage, error),
) (*messages.FoundImage, error) {
	found, err := find(c.Context(), time.Nanosecond)
	if model.ReasonOf(err) != images.ReasonBuilding || c.BeginLongWait() != nil {
		return found, err
	}
	found, err = find(c.Within(patience+c.Env.Config.RequestTimeout), patience)
	if revoked := c.EndLongWait(); revoked != nil {
		return nil, revoked
	}
	// The rights may have changed meanwhile. If they have not, the use is in the audit log already.
	if !c.May(access.Pull, access.Tree, c.directory) {
		return nil, c.Authorize(access.Pull, access.Tree, c.directory)
	}
	return found, err
}

// withTag returns the image of the release that a tag means, and keeps that release readable for the rest of the pull.
func (c *call) withTag(tag string) (*messages.FoundImage, error) {
	if tag == release.Main {
		tag = model.LatestRelease
	}
	r, err := c.Env.Leases.Get(c.Context(), c.images.Service, c.directory, tag)
	var found *messages.FoundImage
	if err == nil {
		found, err = c.waiting(func(ctx context.Context, patience time.Duration) (*messages.FoundImage, error) {
			return c.images.Await(ctx, r, patience)
		})
	}
	if releases.IsGone(err) {
		return nil, failure(codeManifestUnknown, model.CodeNotFound,
			"%s has no release, tag or branch %q; list them with: tiercel release ls %[1]s",
			c.directory, parse.Clip(tag))
	}
	return found, err
}

// withDigest is withTag for the digest of a document or a layer. unknown is the code for one that no image has.
func (c *call) withDigest(digest, unknown string, search bool) (found *messages.FoundImage, err error) {
	if !model.IsReleaseDigest(digest) {
		return nil, failure(codeDigestInvalid, model.CodeInvalidArgument,
			`a digest must be "sha256:" and 64 lower-case hex digits`)
	}
	find := func(ctx context.Context, patience time.Duration) (*messages.FoundImage, error) {
		return c.images.WithDigest(ctx, c.directory, digest, patience)
	}
	if search {
		found, err = c.waiting(find)
	} else {
		found, err = find(c.Context(), 0)
	}
	if err == nil {
		err = c.images.Hold(c.Context(), c.Env.Leases, found, found.Release)
	}
	if model.CodeOf(err) == model.CodeNotFound {
		return nil, failure(unknown, model.CodeNotFound,
			"no image of %s has %s; list the releases with: tiercel release ls %[1]s", c.directory, digest)
	}
	return found, err
}

// sendManifest answers with the index that a tag means, or with the index or manifest that has a digest.
func (c *call) sendManifest(reference string) error {
	_, err := c.authorize(access.Pull)
	if err != nil {
		return err
	}
	var found *messages.FoundImage
	digest := reference
	if strings.Contains(reference, ":") {
		found, err = c.withDigest(digest, codeManifestUnknown, true)
	} else {
		found, err = c.withTag(reference)
		digest = found.GetRow().Digest()
	}
	if err != nil {
		return err
	}
	document, err := documentOf(found.Row, digest)
	if err != nil {
		return err
	}
	if document == nil || !document.IsManifest() {
		return failure(codeManifestUnknown, model.CodeNotFound, "%s is a blob, and not a manifest", digest)
	}
	c.describe(document.MediaType, digest)
	c.HTTP.Response.SetBody(document.JSON)
	return nil
}

// documentOf returns the document of an image that has a digest, or nil if the digest is that of a layer.
func documentOf(row *messages.ImageRow, digest string) (*image.Document, error) {
	if !slices.Contains(row.Documents, digest) {
		return nil, nil
	}
	for _, d := range image.Documents(row.Layers) {
		if d.Digest == digest {
			return &d, nil
		}
	}
	return nil, model.Errorf(model.CodeInternal, "pull", "this program does not produce the stored document %s", digest)
}

// describe sets the headers of a manifest or a blob.
func (c *call) describe(mediaType, digest string) {
	h := &c.HTTP.Response.Header
	h.SetContentType(mediaType)
	h.Set("Docker-Content-Digest", digest)
	h.Set("ETag", `"`+digest+`"`)
	h.SetCanonical(files.HeaderNoSniff, files.ValueNoSniff)
}

// sendBlob answers with a layer or a document, or with one range of it.
func (c *call) sendBlob(digest string) error {
	allowed, err := c.authorize(access.Pull)
	if err != nil {
		return err
	}
	// A push begins with a HEAD for each of its blobs. That must start no search, and reach the error about pushes.
	found, err := c.withDigest(digest, codeBlobUnknown, !c.HTTP.IsHead())
	if err != nil {
		return err
	}
	document, err := documentOf(found.Row, digest)
	if err != nil {
		return err
	}
	if document != nil {
		return c.sendContent(digest, int64(len(document.JSON)), func(s parse.Span) io.ReadCloser {
			return io.NopCloser(bytes.NewReader(document.JSON[s.From:s.To]))
		})
	}
	layers := found.Row.Layers
	layer := layers[slices.IndexFunc(layers, func(l *messages.ImageLayer) bool { return l.Digest == digest })]
	return c.sendContent(digest, int64(layer.SizeBytes), func(s parse.Span) io.ReadCloser {
		return c.openLayer(allowed, found, layer, s)
	})
}

// openLayer returns a reader that outlives the call, so it must not keep c.
func (c *call) openLayer(
	allowed permit.Permit, found *messages.FoundImage, layer *messages.ImageLayer, s parse.Span,
) io.ReadCloser {
	ctx := c.BaseContext()
	env := c.Env
	service := images.Service{
		Service: releases.Service{Store: env.Gateway, Tenant: c.Tenant(), StepTimeout: env.Config.RequestTimeout},
	}
	return service.OpenLayer(ctx, images.LayerRead{
		Releases: found.Sources(), Layer: layer, From: uint64(s.From), To: uint64(s.To),
		Hold: func(ctx context.Context, r *messages.Release) error {
			return service.Hold(ctx, env.Leases, found, r)
		},
		Open: func(stored string, row *messages.FileRow) (download.Source, error) {
			source, err := allowed.Source(env.Gateway, stored, row)
			source.Stream = ctx
			return source, err
		},
	})
}

// sendContent answers with a blob of a size. Of several ranges it sends the whole blob, as RFC 9110 allows.
func (c *call) sendContent(digest string, size int64, open func(parse.Span) io.ReadCloser) error {
	h := &c.HTTP.Response.Header
	span := parse.Span{To: size}
	partial := false
	if c.HTTP.IsHead() {
		h.SetContentLength(int(size))
	} else {
		spans, err := parse.Range(c.Headers.Range, size)
		if err != nil {
			return err
		}
		// If-Range needs no check, because the content of a digest never changes.
		if partial = len(spans) == 1; partial {
			span = spans[0]
		}
		switch err := c.Send(open(span), span.Bytes()); {
		// The next request finds another release with this blob, or says that there is none.
		case model.CodeOf(err) == model.CodeNotFound, errors.Is(err, download.ErrVersionGone):
			return model.Errorf(model.CodeUnavailable, "pull", "the release was deleted while it was read; pull again")
		case err != nil:
			return err
		}
	}
	c.describe("application/octet-stream", digest)
	h.Set("Accept-Ranges", "bytes")
	if partial {
		h.SetStatusCode(fasthttp.StatusPartialContent)
		h.Set("Content-Range", fmt.Sprintf("bytes %d-%d/%d", span.From, span.To-1, size))
	}
	return nil
}

// maxTagsPerPage limits a response to about a megabyte. Clients follow its Link header.
const maxTagsPerPage = 10_000

// sendTags answers with a page of the repository's tags, in byte order.
func (c *call) sendTags() error {
	if _, err := c.authorize(access.List); err != nil {
		return err
	}
	query := c.HTTP.QueryArgs()
	limit := uint64(maxTagsPerPage)
	if query.Has("n") {
		n, err := strconv.ParseUint(string(query.Peek("n")), 10, 64)
		if err != nil {
			return failure("PAGINATION_NUMBER_INVALID", model.CodeInvalidArgument, "n must be a whole number")
		}
		limit = min(n, limit)
	}
	tags, err := c.images.Tags(c.Context(), c.directory)
	if err != nil {
		return err
	}
	first, _ := slices.BinarySearch(tags, string(query.Peek("last"))+"\x00")
	tags = tags[first:]
	if uint64(len(tags)) > limit {
		if tags = tags[:limit]; limit > 0 {
			c.HTTP.Response.Header.Set("Link", fmt.Sprintf(`<%s%s/tags/list?n=%d&last=%s>; rel="next"`,
				Prefix, c.repository, limit, url.QueryEscape(tags[limit-1])))
		}
	}
	return c.AnswerValue(distribution.TagList{Name: c.repository, Tags: append([]string{}, tags...)})
}
