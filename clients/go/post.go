package tiercel

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

// post sends a batch, and retries temporary failures until each file is stored or refused. It returns the files that
// were not stored, and the reason if the server cannot be written to any more. To send a file twice is harmless: it is
// the same content.
func (c *Client) post(ctx context.Context, o *WriterOptions, b *batch) (failed []FileError, broken error) {
	k := batchCall(o)
	broken = c.repeat(ctx, k.op, true, func(timeout time.Duration) (bool, error) {
		answer, err := c.postOnce(ctx, timeout, k, b.body)
		if err != nil {
			return false, err
		}
		rest, refused, last := c.classifyOutcome(k, b, answer.Items)
		failed = append(failed, refused...)
		progress := len(rest) < len(b.files)
		if b = b.only(rest); len(rest) == 0 {
			return false, nil
		}
		return progress, &failure{err: last, again: true, server: k.server}
	})
	if broken != nil {
		for _, f := range b.files {
			failed = append(failed, FileError{Path: f.path, Err: broken})
		}
	}
	return failed, broken
}

func batchCall(o *WriterOptions) *call {
	k := &call{
		op: "write " + o.Prefix, method: http.MethodPost, path: "/batch", query: url.Values{},
		header: http.Header{"Content-Type": {"application/vnd.tiercel.records"}},
	}
	if o.Prefix != "" {
		k.query.Set("prefix", o.Prefix)
	}
	if o.Tier != model.TierUnset {
		k.query.Set("tier", strconv.Itoa(int(o.Tier)))
	}
	return k
}

func (c *Client) postOnce(
	ctx context.Context, timeout time.Duration, k *call, body []byte,
) (answer api.BatchAnswer, err error) {
	c.spreadBody(ctx, k, int64(len(body)))
	ctx, w := c.watchTransfer(ctx, k, timeout)
	defer w.stop()
	k.length = int64(len(body))
	k.body = func() (io.Reader, error) { return &watched{Reader: bytes.NewReader(body), watch: w}, nil }
	resp, err := c.send(ctx, k)
	if err != nil {
		return answer, err
	}
	defer resp.Body.Close()
	resp.Body = io.NopCloser(&watched{Reader: resp.Body, watch: w})
	return answer, c.explained(ctx, k, decodeJSON(ctx, k.op, resp, &answer))
}

// watched is a reader that reports progress to a watch.
type watched struct {
	io.Reader
	watch *watch
}

// Read implements io.Reader.
func (r *watched) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if n > 0 {
		r.watch.moved()
	}
	return n, err
}

// classifyOutcome reads the outcome of a batch: the indexes of the files to send again with the last
// reason, and the files that were rejected permanently.
func (c *Client) classifyOutcome(
	k *call, b *batch, items []api.BatchItem,
) (rest []int, refused []FileError, last *model.Error) {
	outcomes := make([]*api.BatchItem, len(b.files))
	for i := range items {
		if at := items[i].Index; at >= 0 && at < len(outcomes) {
			outcomes[at] = &items[i]
		}
	}
	for i, f := range b.files {
		switch item := outcomes[i]; {
		case item == nil || item.Error == nil && item.Receipt == nil:
			rest, last = append(rest, i), model.Errorf(model.CodeInternal, k.op,
				"the server reported no outcome for %s", f.path)
		case item.Error != nil:
			err := &model.Error{
				Op: k.op, Code: model.Code(item.Error.Code), Message: c.words.Replace(item.Error.Message),
				Details: item.Error.Details,
			}
			if temporary(err.Code) {
				rest, last = append(rest, i), err
			} else {
				refused = append(refused, FileError{Path: f.path, Err: err})
			}
		case item.Receipt.ChecksumCRC32C != f.checksum:
			rest, last = append(rest, i), model.Errorf(model.CodeCorrupt, k.op,
				"%s was damaged on the way: its checksum is %q, it should be %q",
				f.path, item.Receipt.ChecksumCRC32C, f.checksum)
		}
	}
	return rest, refused, last
}

// temporary reports whether a file that was refused with a code may be stored or read later.
func temporary(code model.Code) bool {
	switch code {
	case model.CodeOverloaded, model.CodeNoMaster, model.CodeStaleEpoch, model.CodeInsufficientReplicas,
		model.CodeUnavailable, model.CodeOutcomeUnknown, model.CodeDeadlineExceeded:
		return true
	}
	return false
}
