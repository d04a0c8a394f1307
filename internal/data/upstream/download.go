package upstream

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"tiercel/cluster/mirroring"
)

// downloadAttempts limits consecutive requests without progress. The pauses between them total about a minute.
const downloadAttempts = 9

// Open returns the content of a file from an offset to File.Size. The reader resumes after a broken connection. It
// does not verify the content.
func (c Client) Open(ctx context.Context, repo mirroring.Repo, commit string, f File, offset int64) io.ReadCloser {
	target := url.URL{Path: "/" + repo.String() + "/resolve/" + commit + "/" + f.Path}
	return &download{client: c, ctx: ctx, url: c.cfg.URL.String() + target.EscapedPath(), file: f, at: offset}
}

type download struct {
	client Client
	ctx    context.Context
	url    string
	file   File
	at     int64
	body   io.ReadCloser // nil: not connected
}

// Read implements io.Reader.
func (d *download) Read(p []byte) (n int, err error) {
	if d.at == d.file.Size {
		return 0, io.EOF
	}
	p = p[:min(int64(len(p)), d.file.Size-d.at)]
	err = d.client.retry(d.ctx, downloadAttempts, func() (err error) {
		if d.body == nil {
			err = d.connect()
		}
		if err == nil {
			// Bytes that come with an error are delivered, and the next Read meets the error again. The file is not
			// complete here, so even io.EOF is an interruption.
			if n, err = d.body.Read(p); n > 0 || err == nil {
				return nil
			}
			err = d.interrupted(err)
		}
		_ = d.Close() // the first error is the cause
		return err
	})
	d.at += int64(n)
	return n, err
}

func (d *download) interrupted(err error) error {
	return unavailable("the download of %s stopped after %d of %d bytes: %v", d.file.Path, d.at, d.file.Size, err)
}

func (d *download) connect() error {
	resp, err := d.client.get(d.ctx, d.url, d.at) //nolint:bodyclose // Close closes d.body
	if err != nil {
		return err
	}
	d.body = resp.Body
	if resp.StatusCode == http.StatusPartialContent {
		if !strings.HasPrefix(resp.Header.Get("Content-Range"), fmt.Sprintf("bytes %d-", d.at)) {
			return invalid("it has another range of %s than the requested one", d.file.Path)
		}
		return nil
	}
	if resp.ContentLength >= 0 && resp.ContentLength != d.file.Size {
		return invalid("%s has %d bytes, but is listed with %d", d.file.Path, resp.ContentLength, d.file.Size)
	}
	if _, err := io.CopyN(io.Discard, d.body, d.at); err != nil { // the server ignores ranges
		return d.interrupted(err)
	}
	return nil
}

// Close implements io.Closer.
func (d *download) Close() (err error) {
	if d.body != nil {
		err = d.body.Close()
		d.body = nil
	}
	return err
}
