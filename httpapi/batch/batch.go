package batch

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"mime"
	"strconv"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/files"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/render"
	"tiercel/httpapi/request"
	"tiercel/internal/data/credit"
	"tiercel/messages"
)

// The formats of a batch (docs/api.md "POST /batch").
const (
	TypeTar     = "application/x-tar"
	TypeNDJSON  = "application/x-ndjson"
	TypeRecords = "application/vnd.tiercel.records"
)

// Sizes of the read buffer of a batch. A body of at least largeBody bytes gets the larger one.
const (
	decodeBytes      = 16 << 10
	largeDecodeBytes = 64 << 10
	largeBody        = 1 << 20
)

// batchRequest is a POST /batch before its body.
type batchRequest struct {
	tenant, prefix, format string
	tier                   model.Tier
	size                   int64  // of the body, or -1
	key                    string // begins the idempotency key of each item; empty: they have none
	onlyFailures           bool
}

// batchDecoder reads the items of a body. A bad item carries its own error, and decoding continues. An error from next
// ends the batch; io.EOF is the normal end.
type batchDecoder interface {
	next() (*model.BatchItem, error)
}

// Post answers POST /batch: each item with its receipt or its error, in order. The status is 200 when the body was
// read to its end, even if items failed. Otherwise it is the status of the error that ended the batch, and the answer
// also lists the earlier items.
func Post(c *request.Call) error {
	req, err := readBatch(c)
	if err != nil {
		return err
	}
	// No right is checked for the batch as a whole. batchBody.next authorizes each item.
	if err := c.DecideEach(); err != nil {
		return err
	}
	ctx := c.Within(files.PutTime(c, req.size))
	b := c.OpenBody(req.size)
	// A part of the memory is reserved for small bodies, so that large batches cannot keep them out.
	part := credit.For(req.size)
	a := &batchAnswer{id: append([]byte(nil), c.RequestID...), spool: newSpool(c, part), onlyFailures: req.onlyFailures}
	in := &batchBody{body: b, batch: req, answer: a, memory: c.Share(part)}
	in.authorize = func(path string) error { return c.Authorize(access.Write, access.File, path) }
	defer in.memory.Close()
	defer c.UnlessStreamed(a.spool.close)
	if err = in.open(); err == nil {
		err = c.Env.Gateway.PutBatch(ctx, &model.BatchRequest{Tenant: req.tenant, Size: req.size, Next: in.next}, a.add)
	}
	b.Close()
	// If the spool has lost outcomes, the batch fails although its files are stored: the client cannot learn which.
	if lost := a.spool.finish(); err == nil {
		err = lost
	}
	if err != nil {
		err = in.explain(err)
	}
	// Once an item has an outcome, the client must learn it, so the error becomes a part of the usual response.
	if err != nil && a.items == 0 {
		return err
	}
	answerBatch(c, a, err)
	return nil
}

// Expect validates a batch before its body is sent.
func Expect(c *request.Call) error {
	_, err := readBatch(c)
	return err
}

// readBatch reads everything but the body.
func readBatch(c *request.Call) (req batchRequest, err error) {
	q, err := parse.StrictQuery(c.Query, "prefix", "tier", "answer")
	if err != nil {
		return req, err
	}
	req.tenant = c.Tenant()
	if req.prefix = q["prefix"]; req.prefix != "" && req.prefix != "/" {
		if err := model.CheckPath(strings.TrimSuffix(req.prefix, "/")); err != nil {
			return req, parse.BadQuery("the prefix %q: %s", parse.Clip(req.prefix), parse.MessageOf(err))
		}
	}
	if req.tier, err = batchTier(c, q); err != nil {
		return req, err
	}
	if req.format, _, err = mime.ParseMediaType(string(c.Headers.ContentType)); err != nil ||
		(req.format != TypeTar && req.format != TypeNDJSON && req.format != TypeRecords) {
		return req, parse.BadHeader("the Content-Type %q is not a batch format; send %s, %s or %s",
			parse.Clip(string(c.Headers.ContentType)), TypeTar, TypeNDJSON, TypeRecords)
	}
	if err = c.ReadPlainContent(); err != nil {
		return req, err
	}
	if len(c.Headers.Meta) > 0 || c.Headers.Conditional() {
		return req, parse.BadHeader("X-Meta-* and conditions such as If-Match are about one file; store it with PUT")
	}
	if req.size, err = c.BodySize(); err != nil {
		return req, err
	}
	if req.size > model.MaxContentBytes {
		return req, request.ErrContentTooLarge(req.size)
	}
	err = readBatchOptions(c, q, &req)
	return req, err
}

// batchTier is the tier of items that name none: ?tier, or the header that PUT takes.
func batchTier(c *request.Call, q map[string]string) (model.Tier, error) {
	text, asked := q["tier"]
	tier, err := parse.Tier(c.Headers.Tier)
	named, known := model.ParseTier(text)
	switch {
	case err != nil || !asked:
		return tier, err
	case !known:
		return 0, parse.BadQuery("the tier %q is unknown; it is 1 (critical), 2 (important) or 3 (rebuildable)",
			parse.Clip(text))
	case tier != model.TierUnset && tier != named:
		return 0, parse.BadQuery("the query asks for tier %s and X-Storage-Tier for %d; give one of them", text, tier)
	}
	return named, nil
}

// batchBody gives the items of a body to the gateway and enforces the limits.
type batchBody struct {
	body    *request.Body
	batch   batchRequest
	memory  request.Share // of decoding
	answer  *batchAnswer
	in      *bufio.Reader
	decoder batchDecoder
	from    io.Reader                  // that in reads
	items   int                        // decoded so far
	paths   map[[sha256.Size]byte]bool // hashes of their paths, if the batch has an idempotency key

	authorize func(path string) error
}

// open prepares the decoder.
func (b *batchBody) open() (err error) {
	size := decodeBytes
	if b.batch.size >= largeBody {
		size = largeDecodeBytes
	}
	if err := b.memory.Take(2 * int64(size)); err != nil {
		return err
	}
	if b.from, err = b.verified(); err != nil {
		return err
	}
	b.in = bufio.NewReaderSize(b.from, size)
	switch b.batch.format {
	case TypeTar:
		b.decoder = newTarDecoder(b.in, b.batch)
	case TypeNDJSON:
		b.decoder = &ndjsonDecoder{in: b.in, batch: b.batch, line: growing{memory: &b.memory}}
	default:
		b.decoder = &recordsDecoder{in: b.in, batch: b.batch, message: growing{memory: &b.memory}}
	}
	return nil
}

// next is model.BatchRequest.Next. It ends the batch when there is no room left for answers, so that no file is stored
// without one.
func (b *batchBody) next() (*model.BatchItem, error) {
	if b.answer.spool.lost != nil {
		return nil, b.answer.spool.lost
	}
	it, err := b.decoder.next()
	if err == nil && it.Err == nil {
		it.Err = b.authorize(it.Path)
	}
	// A bad item is counted and keyed, too. A key depends on the item's position, which is the same in a repeat.
	if err == nil && b.batch.key != "" {
		err = b.keyItem(it)
	}
	b.items++
	return it, err
}

// at is how many bytes of the body have been decoded.
func (b *batchBody) at() int64 {
	if b.in == nil {
		return 0
	}
	// A body with a checksum was read completely before decoding began.
	if held, ok := b.from.(*bytes.Reader); ok {
		return b.body.Consumed - int64(held.Len()+b.in.Buffered())
	}
	return b.body.Consumed - int64(b.in.Buffered())
}

// explain says where a batch ended early, and what became of the items before.
func (b *batchBody) explain(err error) error {
	a := b.answer
	if fault := b.body.Fault(""); fault != nil {
		err = fault // the decoder only knows that it got no more
	}
	e := *render.ClientError(err)
	e.Message = fmt.Sprintf(
		"item %d, near byte %d of the body: %s; of the %d items before it %d were stored, nothing behind it was read",
		a.items, b.at(), e.Message, a.items, a.stored)
	if a.spool.lost != nil {
		e.Message += fmt.Sprintf("; only the first %d of them are listed", a.listed)
	}
	e.Details = map[string]string{}
	maps.Copy(e.Details, render.ClientError(err).Details)
	e.Details["index"] = strconv.Itoa(a.items)
	e.Details["byte"] = strconv.FormatInt(b.at(), 10)
	e.Details["stored"] = strconv.Itoa(a.stored)
	e.Err = err
	return &e
}

// batchAnswer is the JSON answer to a batch as it grows.
type batchAnswer struct {
	id            []byte
	spool         *spool
	text          []byte // about the newest item that is listed; nil: none is
	items, stored int
	onlyFailures  bool
	listed        int // items whose outcome is in the memory of the spool, and cannot be lost
}

// add appends the outcome of one item.
func (a *batchAnswer) add(index int, path string, reply *messages.PutReply, err error) {
	a.items++
	if err = messages.PutError(reply, err); err == nil && a.onlyFailures {
		a.stored++
		return
	}
	// The first listed item opens the JSON, and later ones begin with a comma. answerBatch closes it.
	text := append(a.text[:0], `{"items":[`...)
	if a.text != nil {
		text = append(a.text[:0], ',')
	}
	text = append(text, `{"index":`...)
	text = render.AppendJSONUint(text, uint64(index))
	text = append(text, `,"path":`...)
	text = render.AppendJSONString(text, path)
	text = append(text, `,"status":`...)
	if err != nil {
		e := render.ClientError(err)
		text = render.AppendJSONUint(text, uint64(render.Statuses[e.Code].Code))
		text = append(text, ',')
		text = append(render.AppendErrorMember(text, e, a.id), '}')
	} else {
		a.stored++
		r := files.ReceiptOf(path, reply)
		text = render.AppendJSONUint(text, uint64(files.PutStatus(reply)))
		text = append(text, `,"receipt":`...)
		text = bytes.TrimSuffix(r.Append(text), []byte("\n"))
		text = append(text, '}')
	}
	a.text = text
	// Only what the spool has in memory is certain to be sent. If its file fails later, all of the file is lost.
	if a.spool.add(text) == nil && a.spool.file == nil {
		a.listed = a.items
	}
}

// answerBatch sends the answer, and releases its spool afterwards.
func answerBatch(c *request.Call, a *batchAnswer, err error) {
	status := fasthttp.StatusOK
	text := a.text[:0]
	if a.spool.empty() {
		text = append(text, `{"items":[`...)
	}
	text = append(text, `],"stored":`...)
	text = render.AppendJSONUint(text, uint64(a.stored))
	text = append(text, `,"failed":`...)
	text = render.AppendJSONUint(text, uint64(a.items-a.stored))
	resp := &c.HTTP.Response
	if err != nil {
		e := render.ClientError(err)
		c.Failed = e.Code
		status = render.Statuses[e.Code].Code
		if wait := render.RetryAfterSeconds(e); wait != "" {
			resp.Header.Set("Retry-After", wait)
		}
		text = append(text, ',')
		text = render.AppendErrorMember(text, e, c.RequestID)
	}
	text = append(text, "}\n"...)
	resp.SetStatusCode(status)
	resp.Header.SetContentTypeBytes(render.TypeJSON)
	c.Streaming = true
	// With Streaming set, the request ends only when heldAnswer is closed, which records it in the metrics.
	whole, size := a.spool.reader(text)
	c.Stream(&heldAnswer{
		Reader: whole, left: size, s: c.Env, spool: a.spool, route: c.Route, status: status, start: c.Start,
	}, size)
}

// heldAnswer is the body of an answer that is held in a spool until it was sent.
type heldAnswer struct {
	io.Reader
	left   int64
	s      *request.Env
	spool  *spool
	route  *request.Route
	status int
	start  time.Time
	done   bool
}

func (h *heldAnswer) Read(p []byte) (int, error) {
	n, err := h.Reader.Read(p)
	h.left -= int64(n)
	return n, err
}

// Close releases the spool and records the end of the request.
func (h *heldAnswer) Close() error {
	if h.done {
		return nil
	}
	h.done = true
	if h.left > 0 {
		h.s.Meters.CutResponses.Inc()
	}
	h.spool.close()
	h.route.Metrics.Observe(h.status, time.Since(h.start))
	return nil
}

// item builds a batch item from decoded fields. Any error is stored in the item.
func (r *batchRequest) item(path string, tier model.Tier, size int64, content io.Reader) *model.BatchItem {
	joined, err := model.JoinPath(r.prefix, path)
	if err != nil {
		return &model.BatchItem{Path: parse.Clip(path), Err: err}
	}
	if err := parse.CheckWritable(joined); err != nil {
		return &model.BatchItem{Path: joined, Err: err}
	}
	if tier == model.TierUnset {
		tier = r.tier
	}
	if tier != model.TierUnset && !tier.Valid() {
		return &model.BatchItem{Path: joined, Err: badItem("tier %d does not exist; there are 1, 2 and 3", tier)}
	}
	return &model.BatchItem{Path: joined, Tier: tier, Size: size, Body: content}
}

func badItem(format string, args ...any) error {
	return model.Errorf(model.CodeInvalidArgument, "read batch", format, args...)
}

func errItemTooLarge(size int64) error {
	return model.Errorf(model.CodeTooLarge, "read batch",
		"the item has %d bytes; at most %d are allowed in this format, larger files go by %s or PUT", size,
		model.MaxExtentBytes, TypeTar)
}

// malformed returns the error for a body that cannot be read any further: err itself, if it has a code.
func malformed(err error, format string, args ...any) error {
	var coded *model.Error
	if errors.As(err, &coded) {
		return coded
	}
	return badItem(format, args...)
}
