package batch

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/files"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/render"
	"tiercel/httpapi/request"
	"tiercel/internal/data/credit"
	"tiercel/internal/data/download"
	"tiercel/internal/trust/permit"
	"tiercel/messages"
)

// MaxPathsBytes bounds the list of paths of a POST /batch/read.
const MaxPathsBytes = 4 << 20

// Read answers POST /batch/read: the files as a tar archive, in the order asked for. An unreadable file is an
// empty entry with the PAX records TIERCEL.error (the code) and TIERCEL.message. If a file breaks off after its header
// was sent, the response is cut.
func Read(c *request.Call) error {
	params, err := parse.StrictQuery(c.Query, "release")
	// HTTP/1.0 has no chunks, so a client could not tell a cut response from a complete one.
	if err == nil && string(c.HTTP.Request.Header.Protocol()) == "HTTP/1.0" {
		err = parse.BadHeader("the archive length is not known in advance; use HTTP/1.1")
	}
	if err != nil {
		return err
	}
	st := &tarStream{
		s: c.Env, base: c.BaseContext(), sharedBase: c.ReadIndex().Attach(c.WithSpan(c.Env.Base)),
		route: c.Route, start: c.Start, id: string(c.RequestID),
	}
	st.held = c.Share(credit.Small) // a client may stall while it reads the answer
	a := &st.ahead
	a.s = c.Env
	a.owner = c.Owner()
	a.lookup = lookup{s: c.Env, tenant: c.Tenant()}
	a.ctx, a.cancel = context.WithCancel(download.AsOneFlow(st.base))
	defer c.UnlessStreamed(st.giveBack)
	if a.paths, a.ranges, err = readPaths(c, &st.held); err != nil {
		return err
	}
	// Reserve what the response holds until its end: its buffers, and a decision for each path.
	err = st.held.Take(2*request.CrowdedPieceBytes + files.SendBytes + decisionBytes*int64(len(a.paths)))
	if err != nil {
		return err
	}
	if a.decided, err = decideAll(c, a.paths); err != nil {
		return err
	}
	if ref, given := params["release"]; given {
		if a.lookup.release, err = releaseOf(c, a.paths, a.decided, ref); err != nil {
			return err
		}
	}
	a.awaitLookups()
	if err := cmp.Or(st.base.Err(), a.lost); err != nil {
		return err
	}
	for _, e := range a.found {
		c.SetConsistencyHeader(e.unchecked)
	}
	// The header above covers only the first lookups. Each unchecked entry also has the record PaxUnchecked.
	st.tar = tar.NewWriter(&st.out)
	st.buf = request.CrowdedPieces.Get().(*[]byte)
	h := &c.HTTP.Response.Header
	h.SetContentType(TypeTar)
	h.Set("Cache-Control", "no-store")
	h.SetCanonical(files.HeaderNoSniff, files.ValueNoSniff)
	c.HTTP.Response.SetStatusCode(fasthttp.StatusOK)
	c.Streaming = true
	c.Stream(st, -1)
	return nil
}

// releaseOf resolves ref for the paths that the caller may read, so that it learns nothing about the releases of
// others. It returns nil if there are none; no path is looked up then.
func releaseOf(c *request.Call, paths []string, decided []decision, ref string) (*messages.Release, error) {
	var allowed []string
	for i, path := range paths {
		if decided[i].err == nil {
			allowed = append(allowed, path)
		}
	}
	if len(allowed) == 0 {
		return nil, nil
	}
	return resolveRelease(c, allowed, ref)
}

// errDenied is the error of all entries that the caller may not read.
var errDenied = access.Denied(model.ActionRead, "you may not read this file; 'tiercel whoami --can read PATH' says why")

// decision is the permit for a path, or else why it is not read.
type decision struct {
	permit permit.Permit
	err    error
}

// decisionBytes is the memory of a decision.
const decisionBytes = 56

// decideAll decides each path in advance, because the response outlives the call. Once the audit log rejects a path,
// the remaining ones get that error, so that the client repeats them.
func decideAll(c *request.Call, paths []string) ([]decision, error) {
	decided := make([]decision, len(paths))
	var overloaded error
	for i, path := range paths {
		d := &decided[i]
		if d.err = overloaded; d.err != nil {
			continue
		}
		switch d.permit, d.err = c.Permit(access.Read, access.File, path); {
		case model.CodeOf(d.err) == model.CodeOverloaded:
			overloaded = d.err
		case d.err != nil:
			d.err = errDenied
		}
	}
	return decided, c.DecideEach()
}

// readPaths reads the body: {"paths":[…]}.
func readPaths(c *request.Call, held *request.Share) ([]string, []api.BatchRange, error) {
	size, err := c.BodySize()
	if err == nil && size > MaxPathsBytes {
		err = errPathsTooLarge()
	}
	if err == nil {
		err = c.ReadPlainContent()
	}
	if err != nil {
		return nil, nil, err
	}
	b := c.OpenBody(size)
	text, err := readGrowing(b, MaxPathsBytes, &growing{memory: held})
	b.Close()
	switch fault := b.Fault("; nothing was read"); {
	case fault != nil:
		return nil, nil, fault
	case err != nil:
		return nil, nil, err
	}
	return decodePaths(text)
}

func errPathsTooLarge() error {
	return model.Errorf(model.CodeTooLarge, "read body",
		"the list of paths may have at most %d bytes; ask for the rest in another request", MaxPathsBytes)
}

// readGrowing reads all of r, up to limit bytes; too_large beyond.
func readGrowing(r io.Reader, limit int, g *growing) ([]byte, error) {
	for {
		if err := g.room(decodeBytes); err != nil {
			return nil, err
		}
		at := len(g.data)
		n, err := r.Read(g.data[at:cap(g.data)])
		g.data = g.data[:at+n]
		switch {
		case len(g.data) > limit:
			return nil, errPathsTooLarge()
		case errors.Is(err, io.EOF):
			return g.data, nil
		case err != nil:
			return nil, err
		}
	}
}

// tarStream is the body of a POST /batch/read, made as the client takes it.
type tarStream struct {
	base       context.Context // of the request
	sharedBase context.Context // for SharedTimeout: base without the revocation

	s     *request.Env
	ahead readAhead

	out  bytes.Buffer // made, not sent yet
	tar  *tar.Writer
	buf  *[]byte
	rest []byte           // of the file being sent: read, and not in out yet
	src  *download.Source // has the pieces after rest, or is nil
	at   int64            // in it
	end  int64            // of its range
	over bool
	held request.Share

	route *request.Route
	start time.Time
	id    string
	done  bool
}

// fill makes the next bytes of the response unless some are unsent. It returns io.EOF at the end.
func (st *tarStream) fill() error {
	for st.out.Len() == 0 {
		if st.over {
			return io.EOF
		}
		if err := st.more(); err != nil {
			st.s.Config.Logger.Error("response cut", "request_id", st.id, "error", err.Error())
			return err
		}
	}
	return nil
}

// Read implements io.Reader.
func (st *tarStream) Read(p []byte) (int, error) {
	if err := st.fill(); err != nil {
		return 0, err
	}
	return st.out.Read(p)
}

// WriteTo sends the rest of the response.
func (st *tarStream) WriteTo(w io.Writer) (total int64, err error) {
	out := files.NewCoalescer(st.s.Config.Env, w)
	defer func() {
		flushErr := out.Flush()
		if err = cmp.Or(err, flushErr); err != nil {
			st.over = false // Close counts the response as cut
		}
	}()
	for err == nil && (!st.over || st.out.Len() > 0) {
		if err = st.fill(); err == nil {
			var n int64
			n, err = st.out.WriteTo(out)
			total += n
		}
	}
	return total, err
}

// more produces the next piece of the current file, or the next file's header, or the end of the archive.
func (st *tarStream) more() error {
	switch {
	case len(st.rest) > 0:
		return st.copyRest()
	case st.src != nil:
		return st.piece()
	}
	if e := st.ahead.next(); e != nil {
		return st.begin(e)
	}
	st.over = true
	return st.tar.Close()
}

// copyRest adds the next piece of rest. A whole file that was read ahead would make out grow beyond the memory that is
// reserved for it.
func (st *tarStream) copyRest() error {
	piece := st.rest[:min(len(st.rest), request.CrowdedPieceBytes)]
	st.rest = st.rest[len(piece):]
	if len(st.rest) == 0 {
		st.rest = nil // an empty slice would keep the content in memory
	}
	_, err := st.tar.Write(piece)
	return err
}

// piece adds the next piece of the current file.
func (st *tarStream) piece() error {
	if st.at == st.end {
		st.src.Close(st.base)
		st.src = nil
		return nil
	}
	piece, err := st.read(st.src, st.at, st.end)
	if err != nil {
		return err
	}
	st.at += int64(len(piece))
	_, err = st.tar.Write(piece)
	return err
}

func (st *tarStream) read(src *download.Source, from, to int64) ([]byte, error) {
	ctx, cancel := st.s.Gets.ForRequest(st.s, st.sharedBase, time.Now(), st.s.Config.RequestTimeout)
	defer cancel()
	return src.Read(ctx, from, to, int64(cap(*st.buf)), (*st.buf)[:0])
}

// open reads the first piece of an entry that was not read ahead into rest, and leaves the others to piece.
func (st *tarStream) open(e *entry) error {
	st.src.Close(st.base)
	src, err := st.ahead.lookup.source(e)
	if err != nil {
		return err
	}
	src.Stream = st.base
	st.src = &src
	if st.at, st.end, err = cutRange(e.wanted, int64(e.row.SizeBytes)); st.at == st.end {
		return err
	}
	st.rest, err = st.read(st.src, st.at, st.end)
	st.at += int64(len(st.rest))
	return err
}

// begin begins an entry. At least the first piece of the file is read before the header is written, because after that
// an error can no longer be reported. If the file is replaced between its lookup and that read, it is looked up again.
func (st *tarStream) begin(e *entry) error {
	st.rest = e.content
	if e.err == nil && e.wait == nil {
		e.err = st.open(e)
	}
	for tries := 1; errors.Is(e.err, download.ErrVersionGone); tries++ {
		if tries == files.MaxResolves {
			e.err = model.Errorf(model.CodeUnavailable, "get",
				"the file was replaced %d times while it was read; try again", tries)
			break
		}
		st.rest = nil
		e.err = nil
		st.ahead.lookup.run(st.base, []*entry{e})
		if e.err == nil {
			e.err = st.open(e)
		}
	}
	if err := st.base.Err(); err != nil {
		return err // the node is stopping; do not report the other files as missing
	}
	h := &tar.Header{
		Typeflag: tar.TypeReg, Name: strings.TrimPrefix(e.path, "/"), Mode: 0o644, PAXRecords: map[string]string{},
	}
	if e.unchecked {
		h.PAXRecords[PaxUnchecked] = strconv.FormatBool(true)
	}
	if e.err != nil {
		st.src.Close(st.base)
		st.src = nil
		st.rest = nil
		failure := render.ClientError(e.err)
		h.PAXRecords[PaxError] = string(failure.Code)
		h.PAXRecords[paxMessage] = strings.ReplaceAll(failure.Message, "\x00", "")
		if reason := model.ReasonOf(failure); reason != "" {
			h.PAXRecords[PaxReason] = reason
		}
		return st.tar.WriteHeader(h)
	}
	h.Size = int64(len(st.rest))
	if st.src != nil {
		h.Size += st.end - st.at
	}
	h.ModTime = time.Unix(e.row.ModifiedUnixMs/1000, 0).UTC()
	return st.tar.WriteHeader(h)
}

// giveBack ends the read-ahead, and returns the memory of the request.
func (st *tarStream) giveBack() {
	defer st.held.Close()
	st.ahead.close()
}

// Close releases the buffers and records the end of the request.
func (st *tarStream) Close() error {
	if st.done {
		return nil
	}
	st.done = true
	if !st.over || st.out.Len() > 0 {
		st.s.Meters.CutResponses.Inc()
	}
	defer st.giveBack()
	st.src.Close(st.base)
	request.CrowdedPieces.Put(st.buf)
	st.route.Metrics.Observe(fasthttp.StatusOK, time.Since(st.start))
	return nil
}
