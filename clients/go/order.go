package tiercel

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"iter"
	"net/http"
	"net/url"
	"strings"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

// order is a request with a small document as its answer, or none.
type order struct {
	op, method, path string
	query            url.Values
	header           http.Header
	body             any           // sent as JSON; nil: none
	text             []byte        // sent as it is, instead of body
	repeatable       bool          // doing it twice is the same as doing it once
	longer           time.Duration // added to the timeout
}

// do sends an order that has no answer.
func (c *Client) do(ctx context.Context, o order) error {
	_, err := doJSON[struct{}](ctx, c, o)
	return err
}

// doJSON sends an order and decodes its response. It returns the zero value for a response without content. An order
// that is neither a GET nor repeatable is retried only after an attempt that certainly had no effect.
func doJSON[T any](ctx context.Context, c *Client, o order) (answer T, err error) {
	k := &call{op: o.op, method: o.method, path: o.path, query: o.query, header: o.header}
	if o.text != nil {
		k.carry("text/plain; charset=utf-8", o.text)
	}
	if o.body != nil {
		if err := k.carryJSON(o.body); err != nil {
			return answer, err
		}
	}
	repeatable := o.method == http.MethodGet || o.repeatable
	err = c.callWithin(ctx, c.timeout+o.longer, k, repeatable, func(resp *http.Response) error {
		if warnings, wanted := ctx.Value(warningsKey{}).(*[]string); wanted {
			*warnings = resp.Header.Values(api.HeaderWarning)
		}
		if resp.StatusCode == http.StatusNoContent {
			return nil
		}
		return decodeJSON(ctx, k.op, resp, &answer)
	})
	return answer, err
}

// carry gives the request a small body.
func (k *call) carry(kind string, content []byte) {
	if k.header == nil {
		k.header = http.Header{}
	}
	k.header.Set("Content-Type", kind)
	k.length = int64(len(content))
	k.body = func() (io.Reader, error) { return bytes.NewReader(content), nil }
}

// carryJSON gives the request a document as its body.
func (k *call) carryJSON(document any) error {
	content, err := json.Marshal(document)
	if err != nil {
		return model.Errorf(model.CodeInternal, k.op, "cannot encode the request: %w", err)
	}
	k.carry("application/json", content)
	return nil
}

// get asks for a document.
func get[T any](ctx context.Context, c *Client, op, path string, query url.Values) (T, error) {
	return doJSON[T](ctx, c, order{op: op, method: http.MethodGet, path: path, query: query})
}

type rawKey struct{}

// KeepRaw returns a context for one call. The call stores the server's JSON answer in raw, including unknown fields. It
// does so even if it cannot decode the answer.
func KeepRaw(ctx context.Context, raw *json.RawMessage) context.Context {
	return context.WithValue(ctx, rawKey{}, raw)
}

type warningsKey struct{}

// KeepWarnings returns a context for one call, such as RemoveWorker or WithdrawAuthorities. If the call succeeds, it
// stores the server's warnings about its outcome in warnings.
func KeepWarnings(ctx context.Context, warnings *[]string) context.Context {
	return context.WithValue(ctx, warningsKey{}, warnings)
}

// decodeJSON reads a small answer. An error of the connection is returned as
// it is, to be retried; anything else is final.
func decodeJSON(ctx context.Context, op string, resp *http.Response, into any) error {
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswerBytes+1))
	switch {
	case err != nil:
		return err
	case len(body) > maxAnswerBytes:
		return model.Errorf(model.CodeTooLarge, op, "the answer has more than %d bytes", maxAnswerBytes)
	}
	if raw, wanted := ctx.Value(rawKey{}).(*json.RawMessage); wanted && json.Valid(body) {
		*raw = body
	}
	if err := json.Unmarshal(body, into); err != nil {
		return model.Errorf(model.CodeInternal, op, "the answer cannot be read; is this a Tiercel server? %w", err)
	}
	return nil
}

// given returns a query from alternating names and values. It leaves out the names whose value is empty.
func given(pairs ...string) url.Values {
	query := url.Values{}
	for i := 0; i+1 < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			query.Set(pairs[i], pairs[i+1])
		}
	}
	return query
}

// below returns the path of an item in a collection.
func below(collection, id string, more ...string) string {
	return collection + "/" + strings.Join(append([]string{url.PathEscape(id)}, more...), "/")
}

// Pages yields the items of a listing, and fetches each page when it is needed. fetch gets an empty cursor for the
// first page, and returns an empty one with the last. The sequence ends after an error.
func Pages[T any](fetch func(cursor string) (items []T, next string, err error)) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		var none T
		for cursor, more := "", true; more; {
			items, next, err := fetch(cursor)
			if err == nil && next != "" && next == cursor {
				err = model.Errorf(model.CodeInternal, "list", "the server repeats a page of the listing")
			}
			if err != nil {
				yield(none, err)
				return
			}
			for _, item := range items {
				if !yield(item, nil) {
					return
				}
			}
			cursor = next
			more = next != ""
		}
	}
}
