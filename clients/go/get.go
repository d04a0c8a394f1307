package tiercel

import (
	"context"
	"errors"
	"fmt"
	"hash"
	"io"
	"math"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

// maxRestarts bounds how often one download begins anew because the file was
// replaced meanwhile.
const maxRestarts = 5

// Info describes a file, from the response headers.
type Info struct {
	SizeBytes      int64
	ETag           string
	ChecksumCRC32C string
	SHA256         string // of a file of a release, as in api.HeaderSHA256; Get verifies it
	Tier           string
	Version        string
	ModifiedAt     time.Time // Last-Modified: when the path or the ref last got other content
	ContentType    string
	Meta           map[string]string // X-Meta-*, names in lower case and without the prefix
	Lock           api.Lock
}

// Sink takes a download in order. Restart discards what has been written, to
// begin again with another version of the file; an error ends the download.
type Sink interface {
	io.Writer
	Restart() error
}

// Resume says what a sink already holds: the first Bytes of the version ETag,
// whose crc32c is CRC. The zero value: nothing. To resume a file of a release, the sink must be an io.ReaderAt.
type Resume struct {
	Bytes int64
	ETag  string
	CRC   uint32
}

// Get writes the content at path to sink and returns when all of it is there and its checksum agrees. After a broken
// connection it resumes the download, provided that the file's version has not changed. progress, if not nil,
// receives the number of bytes written. A negative number undoes bytes that a restart discarded.
func (c *Client) Get(ctx context.Context, path string, sink Sink, from Resume, progress func(int64)) (Info, error) {
	return c.GetVersion(ctx, path, 0, sink, from, progress)
}

// GetVersion is Get for one version of a file, as Versions lists it. 0 is the current one.
func (c *Client) GetVersion(
	ctx context.Context, path string, version uint64, sink Sink, from Resume, progress func(int64),
) (Info, error) {
	op := "get " + path
	if err := model.CheckStoredPath(path); err != nil {
		return Info{}, err
	}
	if progress == nil {
		progress = func(int64) {}
	}
	// The size is not known yet, so the first request is routed as one for small content.
	d := &download{
		c: c, op: op, path: path, version: version, sink: sink, at: from, inherited: from.Bytes > 0, progress: progress,
		route: &route{small: true},
	}
	progress(from.Bytes)
	err := c.repeat(ctx, op, true, func(timeout time.Duration) (bool, error) {
		before := d.at.Bytes
		err := d.attempt(ctx, timeout)
		return d.at.Bytes > before, err
	})
	if err != nil {
		return Info{}, err
	}
	return d.info, nil
}

// HeadVersion describes one version of a file.
func (c *Client) HeadVersion(ctx context.Context, path string, version uint64) (info Info, err error) {
	op := "look up " + path
	err = c.repeat(ctx, op, true, func(timeout time.Duration) (_ bool, err error) {
		ctx, end := context.WithTimeoutCause(ctx, timeout, errStalled)
		defer end()
		info, err = c.head(ctx, op, path, version)
		return false, err
	})
	return info, err
}

// download is the state that survives from one attempt to the next.
type download struct {
	c        *Client
	op, path string
	version  uint64
	sink     Sink
	at       Resume
	info     Info // of the version at.ETag, once known
	// inherited is true if at began with bytes from an earlier run, which may be damaged.
	inherited bool
	hash      hash.Hash // SHA-256; nil outside of a release, or if inherited
	restarts  int
	progress  func(int64)
	route     *route
	ranges    []api.Location // nil: the holders are not known
}

// attempt requests the missing bytes. It starts over if the file has been replaced.
func (d *download) attempt(ctx context.Context, timeout time.Duration) error {
	for {
		err := d.once(ctx, timeout)
		if !errors.Is(err, errChanged) {
			return err
		}
		d.restarts++
		if d.restarts > maxRestarts {
			return model.Errorf(model.CodeConflict, d.op,
				"the file was replaced %d times while it was read", d.restarts)
		}
		if err := d.sink.Restart(); err != nil {
			return model.Errorf(model.CodeConflict, d.op, "the file was replaced while it was read: %w", err)
		}
		d.progress(-d.at.Bytes)
		d.at = Resume{}
		d.info = Info{}
		d.inherited = false
		d.ranges = nil
		d.route = &route{small: true}
	}
}

var errChanged = errors.New("the file is another version now")

func (d *download) call(r *route) *call {
	k := &call{op: d.op, method: http.MethodGet, path: "/files" + d.path, header: http.Header{}, route: r}
	if k.query = versionQuery(d.version); k.query == nil {
		k.query = url.Values{}
	}
	return k
}

func (d *download) once(parent context.Context, timeout time.Duration) error {
	k := d.call(d.route)
	ctx, w := d.c.watchTransfer(parent, k, timeout)
	defer w.stop()
	if d.at.Bytes > 0 {
		if err := d.learnChecksum(ctx); err != nil {
			return err
		}
		k.header.Set("Range", "bytes="+strconv.FormatInt(d.at.Bytes, 10)+"-")
		k.header.Set("If-Match", d.at.ETag)
	}
	resp, err := d.open(ctx, k)
	if err != nil {
		code := model.CodeOf(err)
		// The sink has a part of another version, or at least as many bytes as the whole file. Neither can be resumed.
		if d.at.Bytes > 0 && (code == model.CodePreconditionFailed || code == model.CodeRangeNotSatisfiable) {
			return errChanged
		}
		return err
	}
	defer resp.Body.Close()
	if err := d.begin(resp); err != nil {
		return err
	}
	if err := d.copy(parent, ctx, k, resp.Body); err != nil {
		return err
	}
	err = d.verify(parent)
	if d.inherited && model.CodeOf(err) == model.CodeCorrupt {
		return errChanged // the bytes from the earlier run are the likely cause
	}
	return err
}

// open sends the request for the missing bytes. If the server responds with their locations, it asks a holder.
func (d *download) open(ctx context.Context, k *call) (*http.Response, error) {
	// With locate, the server may respond to a large file with 300 and its holders, in place of the content.
	if d.ranges == nil && d.c.peers.wantLocations() {
		k.query.Set("locate", "true")
	}
	resp, err := d.c.send(ctx, k)
	if err != nil || resp.StatusCode != http.StatusMultipleChoices {
		return resp, err
	}
	var found api.Locations
	body := resp.Body
	resp.Body = io.NopCloser(&watched{Reader: body, watch: k.watch})
	err = decodeJSON(ctx, k.op, resp, &found)
	_ = body.Close()
	if err != nil {
		return nil, d.c.classifyReadError(ctx, k, err)
	}
	k.watch.pause()
	// Only large content has locations, so look for the peers now. The watch is paused, because this may wait for their
	// probes.
	d.c.discover(ctx, discoverBytes)
	k.watch.moved()
	d.ranges = found.Ranges
	// k points to the same route, so the second send prefers a holder of the next byte.
	*d.route = route{holders: pieceAt(found.Ranges, d.at.Bytes, math.MaxInt64).holders}
	k.query.Del("locate")
	return d.c.send(ctx, k)
}

// learnChecksum asks for the checksum of the whole file unless it is known: the answer
// with a part of the file does not have it.
func (d *download) learnChecksum(ctx context.Context) error {
	if d.info.ChecksumCRC32C != "" {
		return nil
	}
	info, err := d.c.head(ctx, d.op, d.path, d.version)
	if err == nil && info.ETag != d.at.ETag {
		err = errChanged
	}
	d.info = info
	return err
}

// head makes one attempt to describe a version of a file.
func (c *Client) head(ctx context.Context, op, path string, version uint64) (Info, error) {
	resp, err := c.send(ctx, &call{
		op: op, method: http.MethodHead, path: "/files" + path, query: versionQuery(version),
	})
	if err != nil {
		return Info{}, err
	}
	defer resp.Body.Close()
	return infoOf(op, resp)
}

// begin checks that the answer continues what the sink holds.
func (d *download) begin(resp *http.Response) error {
	info, err := infoOf(d.op, resp)
	if err != nil {
		return err
	}
	if d.at.Bytes > 0 {
		if resp.StatusCode != http.StatusPartialContent || info.ETag != d.at.ETag {
			return errChanged
		}
		var from, to, total int64
		n, err := fmt.Sscanf(resp.Header.Get("Content-Range"), "bytes %d-%d/%d", &from, &to, &total)
		if err != nil || n != 3 || from != d.at.Bytes || to != total-1 {
			return model.Errorf(model.CodeInternal, d.op, "asked from byte %d on, the server answered Content-Range %q",
				d.at.Bytes, resp.Header.Get("Content-Range"))
		}
		// The headers describe only the range. The size and the checksum must be those of the whole file.
		info.SizeBytes = total
		info.ChecksumCRC32C = d.info.ChecksumCRC32C
	} else if resp.StatusCode != http.StatusOK {
		return model.Errorf(model.CodeInternal, d.op, "asked for the whole file, the server answered %q", resp.Status)
	}
	if err := d.expectHash(&info); err != nil {
		return err
	}
	d.info = info
	d.at.ETag = info.ETag
	return nil
}

// copy writes the rest of the file. It reads the response to k until it can use several nodes. ctx is that of k, and
// parent that of the download.
func (d *download) copy(parent, ctx context.Context, k *call, body io.Reader) error {
	for split := false; d.at.Bytes < d.info.SizeBytes; {
		rest := d.info.SizeBytes - d.at.Bytes
		// Switch to pieces once the holders are known and several peers are usable (width).
		if !split && rest > 2*pieceBytes && d.ranges != nil && d.c.peers.width() > 0 {
			// From now on this response only keeps the version readable. Its peer must not count as busy or slow for
			// that.
			if b, ok := body.(*peerBody); ok {
				body = b.detach()
			}
			if err := d.copyPieces(parent, k.watch, body); err != nil {
				return err
			}
			// If bytes are still missing, the file was replaced, and body has been advanced to the first of them.
			split = true
			continue
		}
		// Peers may pass their probes at any time. Copy one buffer at a time, so that the loop can still switch.
		if d.ranges != nil {
			rest = min(rest, copyBufferBytes)
		}
		n, err := d.c.receive(ctx, k, d, body, rest)
		if err != nil {
			return err
		}
		// Small transfers add up until discovery is due. A large n means that the server gave no locations, so this
		// content cannot be spread, and discover would make it wait for the probes in vain.
		if n < discoverBytes {
			d.c.discover(ctx, n)
		}
	}
	return nil
}

// Write appends to the sink.
func (d *download) Write(p []byte) (int, error) {
	n, err := d.sink.Write(p)
	d.at.CRC = UpdateChecksum(d.at.CRC, p[:n])
	if d.hash != nil {
		_, _ = d.hash.Write(p[:n]) // never fails
	}
	d.at.Bytes += int64(n)
	d.progress(int64(n))
	return n, err
}

var copyBuffers = sync.Pool{New: func() any { return new([copyBufferBytes]byte) }}

// receive copies length bytes of the response to k, and returns how many it has written.
func (c *Client) receive(ctx context.Context, k *call, dst io.Writer, body io.Reader, length int64) (int64, error) {
	buffer := copyBuffers.Get().(*[copyBufferBytes]byte)
	defer copyBuffers.Put(buffer)
	for copied := int64(0); ; {
		n, err := body.Read(buffer[:min(copyBufferBytes, length-copied)])
		if n > 0 {
			k.watch.pause() // the sink may block
			_, failed := dst.Write(buffer[:n])
			k.watch.moved()
			if failed != nil {
				return copied, c.transportError(ctx, k, &localError{failed})
			}
			copied += int64(n)
		}
		if copied == length {
			return copied, nil
		}
		if err != nil {
			return copied, c.transportError(ctx, k, err)
		}
	}
}

func (d *download) verify(ctx context.Context) error {
	got := encodeChecksum(d.at.CRC)
	switch {
	case d.at.Bytes != d.info.SizeBytes:
		return model.Errorf(model.CodeCorrupt, d.op, "received %d of %d bytes", d.at.Bytes, d.info.SizeBytes)
	case d.info.ChecksumCRC32C == "":
		return model.Errorf(model.CodeCorrupt, d.op,
			"the server sent no X-Checksum-Crc32c, so the content cannot be verified")
	case d.info.ChecksumCRC32C != got:
		return model.Errorf(model.CodeCorrupt, d.op,
			"the content's checksum is %q, it should be %q; it was damaged on the way or in the store",
			got, d.info.ChecksumCRC32C)
	}
	return d.verifyHash(ctx)
}

// Head returns the Info of a file, or not_found.
func (c *Client) Head(ctx context.Context, path string) (Info, error) {
	k := &call{op: "look up " + path, method: http.MethodHead, path: "/files" + path}
	var info Info
	err := c.callWithin(ctx, c.timeout, k, true, func(resp *http.Response) error {
		var err error
		info, err = infoOf(k.op, resp)
		return err
	})
	return info, err
}

func infoOf(op string, resp *http.Response) (Info, error) {
	h := resp.Header
	info := Info{
		SizeBytes: resp.ContentLength, ETag: h.Get("ETag"), ChecksumCRC32C: h.Get("X-Checksum-Crc32c"),
		Tier: h.Get("X-Storage-Tier"), Version: h.Get("X-Storage-Version"), SHA256: h.Get(api.HeaderSHA256),
		ContentType: h.Get("Content-Type"), Meta: map[string]string{}, Lock: lockOf(h),
	}
	for header := range h {
		if name, ok := strings.CutPrefix(header, "X-Meta-"); ok {
			info.Meta[strings.ToLower(name)] = h.Get(header)
		}
	}
	if at, err := http.ParseTime(h.Get("Last-Modified")); err == nil {
		info.ModifiedAt = at
	}
	if info.SizeBytes < 0 || strings.TrimSpace(info.ETag) == "" {
		return Info{}, model.Errorf(model.CodeInternal, op,
			"the answer has no Content-Length or no ETag; is this a Tiercel server?")
	}
	return info, nil
}
