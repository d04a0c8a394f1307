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
	"tiercel/internal/env"
	"tiercel/internal/trust/permit"
	"tiercel/messages"
)

// Limits of a batch read.
const (
	// MaxPathsBytes bounds the list of paths of a POST /batch/read.
	MaxPathsBytes = 4 << 20
	// statAhead is the number of paths looked up in one batch. Each batch queries the log once.
	statAhead = 128
)

// Read answers POST /batch/read: the files as a tar archive, in the order asked for. An unreadable file is an
// empty entry with the PAX records TIERCEL.error (the code) and TIERCEL.message. If a file breaks off after its header
// was sent, the response is cut.
func Read(c *request.Call) error {
	_, err := parse.StrictQuery(c.Query)
	// HTTP/1.0 has no chunks, so a client could not tell a cut response from a complete one.
	if err == nil && string(c.HTTP.Request.Header.Protocol()) == "HTTP/1.0" {
		err = parse.BadHeader("the archive length is not known in advance; use HTTP/1.1")
	}
	if err != nil {
		return err
	}
	held := c.Share(credit.Small) // a client may stall while it reads the answer
	defer c.UnlessStreamed(func() { held.Close() })
	paths, ranges, err := readPaths(c, &held)
	if err == nil {
		// Reserve what the response holds until its end: its buffers, and a decision for each path.
		err = held.Take(2*request.CrowdedPieceBytes + files.SendBytes + decisionBytes*int64(len(paths)))
	}
	st := &tarStream{s: c.Env, tenant: c.Tenant(), paths: paths, held: held, route: c.Route, start: c.Start,
		id: string(c.RequestID)}
	st.base = c.BaseContext()
	st.sharedBase = c.WithSpan(c.Env.Base)
	st.ranges = ranges
	if err == nil {
		st.decided, err = decideAll(c, paths)
	}
	if err == nil {
		err = st.lookAhead()
	}
	if err == nil {
		err = st.lost // the catalog does not answer
	}
	if err != nil {
		return err
	}
	for _, f := range st.ahead {
		c.SetConsistencyHeader(f.unchecked())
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

	s       *request.Env
	tenant  string
	paths   []string         // not looked up yet
	decided []decision       // for each of paths
	ranges  []api.BatchRange // of the entries to come; the last one holds for all that follow
	ahead   []foundRow       // looked up
	lost    error            // why the catalog does not answer any more

	out  bytes.Buffer // made, not sent yet
	tar  *tar.Writer
	buf  *[]byte
	src  *download.Source // the file being sent, or nil
	at   int64            // in it
	end  int64            // of its range
	over bool
	held request.Share

	route *request.Route
	start time.Time
	id    string
	done  bool
}

// foundRow is the result of looking up a path.
type foundRow struct {
	path   string
	permit permit.Permit
	stat   *messages.StatReply
	err    error
}

// unchecked reports whether the result, found or not, lacks a quorum's confirmation.
func (f *foundRow) unchecked() bool {
	return f.stat.GetUnchecked() ||
		(f.err != nil && render.ClientError(f.err).Details[model.DetailConsistency] == model.ConsistencyUnchecked)
}

// lookAhead looks up the next batch of paths.
func (st *tarStream) lookAhead() error {
	if err := st.base.Err(); err != nil {
		return err
	}
	n := min(len(st.paths), statAhead)
	st.ahead = make([]foundRow, n)
	ctx, cancel := context.WithTimeout(st.base, st.s.Config.RequestTimeout)
	defer cancel()
	env.Each(st.s.Config.Env, n, n, func(i int) {
		f := &st.ahead[i]
		f.path = st.paths[i]
		f.permit = st.decided[i].permit
		f.err = cmp.Or(st.decided[i].err, st.lost)
		if f.err == nil {
			f.stat, f.err = files.Stat(ctx, st.s.Gateway, st.tenant, f.path, false)
		}
	})
	st.paths = st.paths[n:]
	st.decided = st.decided[n:]
	// If the whole batch has failed for lack of a master, give the remaining paths that error without a lookup.
	// Otherwise each batch would wait again.
	for _, f := range st.ahead {
		if model.CodeOf(f.err) != model.CodeNoMaster || f.unchecked() {
			return nil
		}
	}
	if n > 0 {
		st.lost = st.ahead[0].err
	}
	return nil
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

// more produces the next piece of the current file, or the next file's header and first piece, or the end of the
// archive.
func (st *tarStream) more() error {
	switch {
	case st.src != nil:
		return st.piece()
	case len(st.ahead) > 0:
		f := st.ahead[0]
		st.ahead = st.ahead[1:]
		return st.entry(f)
	case len(st.paths) > 0:
		return st.lookAhead()
	}
	st.over = true
	return st.tar.Close()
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

// entry begins an entry. It reads the first piece of the file before it writes the header, because after that an error
// can no longer be reported.
// If the file is replaced between its lookup and that read, it is looked up again.
func (st *tarStream) entry(f foundRow) error {
	var first []byte
	var wanted api.BatchRange
	if len(st.ranges) > 0 {
		wanted = st.ranges[0]
	}
	// The last range is never removed, so a single one applies to all files.
	if len(st.ranges) > 1 {
		st.ranges = st.ranges[1:]
	}
	for tries := 1; f.err == nil; tries++ {
		st.src.Close(st.base)
		src, err := f.permit.Source(st.s.Gateway, f.path, f.stat.Row)
		if err != nil {
			return err
		}
		src.Stream = st.base
		st.src = &src
		if st.at, st.end, f.err = cutRange(wanted, int64(f.stat.Row.SizeBytes)); st.at < st.end {
			first, f.err = st.read(st.src, st.at, st.end)
		}
		if !errors.Is(f.err, download.ErrVersionGone) {
			break
		}
		if tries == files.MaxResolves {
			f.err = model.Errorf(model.CodeUnavailable, "get",
				"the file was replaced %d times while it was read; try again", tries)
			break
		}
		f.stat, f.err = st.stat(f.path)
	}
	if err := st.base.Err(); err != nil {
		return err // the node is stopping; do not report the other files as missing
	}
	h := &tar.Header{
		Typeflag: tar.TypeReg, Name: strings.TrimPrefix(f.path, "/"), Mode: 0o644, PAXRecords: map[string]string{},
	}
	if f.unchecked() {
		h.PAXRecords[PaxUnchecked] = strconv.FormatBool(true)
	}
	if f.err != nil {
		st.src.Close(st.base)
		st.src = nil
		e := render.ClientError(f.err)
		h.PAXRecords[PaxError] = string(e.Code)
		h.PAXRecords[paxMessage] = strings.ReplaceAll(e.Message, "\x00", "")
		return st.tar.WriteHeader(h)
	}
	row := st.src.Row
	h.Size = st.end - st.at
	h.ModTime = time.Unix(row.ModifiedUnixMs/1000, 0).UTC()
	if err := st.tar.WriteHeader(h); err != nil {
		return err
	}
	st.at += int64(len(first))
	_, err := st.tar.Write(first)
	return err
}

func (st *tarStream) stat(path string) (*messages.StatReply, error) {
	ctx, cancel := context.WithTimeout(st.base, st.s.Config.RequestTimeout)
	defer cancel()
	return files.Stat(ctx, st.s.Gateway, st.tenant, path, false)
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
	defer st.held.Close()
	st.src.Close(st.base)
	request.CrowdedPieces.Put(st.buf)
	st.route.Metrics.Observe(fasthttp.StatusOK, time.Since(st.start))
	return nil
}
