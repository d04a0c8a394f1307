package tiercel

import (
	"context"
	"errors"
	"iter"
	"net/http"
	"strconv"
	"sync"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

// Upload is a file that is stored in parts. It may pause for days, and another process may continue it.
type Upload struct {
	c        *Client
	id, path string
	o        PutOptions

	mu    sync.Mutex
	parts map[int]part // that have arrived, by number
}

type part struct {
	size   int64
	crc    uint32
	sha256 string // only of a part that was there when the upload was resumed
}

// BeginUpload begins an upload, or resumes the unfinished upload with the same path and key. An empty key always
// begins a new one. It returns a conflict if the unfinished upload has a different tier, type or metadata.
func (c *Client) BeginUpload(ctx context.Context, path, key string, o PutOptions) (*Upload, error) {
	k, err := putCall(path, o)
	if err != nil {
		return nil, err
	}
	// Without a key, the random one of putCall stays, so that a retry does not begin a second upload.
	if key != "" {
		k.header.Set("Idempotency-Key", key)
	}
	state, err := doJSON[api.Upload](ctx, c, order{
		op: k.op, method: http.MethodPost, path: "/uploads", query: given("path", path), header: k.header,
		repeatable: true,
	})
	if err != nil {
		return nil, err
	}
	if o.Progress == nil {
		o.Progress = func(int64) {}
	}
	u := &Upload{c: c, id: state.UploadID, path: path, o: o, parts: map[int]part{}}
	for _, p := range state.Parts {
		u.parts[p.Number] = part{p.SizeBytes, decodeChecksum(p.ChecksumCRC32C), p.SHA256}
	}
	return u, nil
}

// ID returns the id of the upload, as Client.Uploads lists it.
func (u *Upload) ID() string { return u.id }

// Stored returns how many parts and bytes have arrived without a gap. A producer continues from there.
func (u *Upload) Stored() (parts int, bytes int64) {
	parts, whole := u.join(model.MaxComposeParts)
	return parts, whole.size
}

// join sums up the parts from 1 to the first gap, or to last.
func (u *Upload) join(last int) (count int, whole part) {
	for ; count < last; count++ {
		p, ok := u.part(count + 1)
		if !ok {
			break
		}
		whole = part{size: whole.size + p.size, crc: model.JoinChecksums(whole.crc, p.crc, uint64(p.size))}
	}
	return count, whole
}

func (u *Upload) part(number int) (part, bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	p, ok := u.parts[number]
	return p, ok
}

// PutPart stores the part with a number from 1 to 10,000, or replaces it. Parts with different numbers may be stored
// concurrently. When it returns, the part is as durable as a file of the upload's tier.
func (u *Upload) PutPart(ctx context.Context, number int, src Source) error {
	k := &call{
		op: "put " + u.path, method: http.MethodPut, path: "/uploads/" + u.id,
		query: given("part", strconv.Itoa(number)), header: http.Header{},
	}
	stored, err := u.c.sendContent(ctx, k, src, u.o) // the answer has size and checksum as a receipt has them
	if err == nil {
		u.mu.Lock()
		defer u.mu.Unlock()
		u.parts[number] = part{size: stored.SizeBytes, crc: decodeChecksum(stored.ChecksumCRC32C)}
	}
	return err
}

// Complete makes the file of the parts 1 to last, if the conditions of the options hold. It returns a conflict if
// another client has replaced one of them. The upload stays open after a refusal.
func (u *Upload) Complete(ctx context.Context, last int) (api.Receipt, error) {
	return u.CompleteWithHash(ctx, last, "")
}

// CompleteWithHash is Complete with a hexadecimal SHA-256, which the server verifies and stores. The server reads the
// whole file for that.
func (u *Upload) CompleteWithHash(ctx context.Context, last int, sha256 string) (api.Receipt, error) {
	o := order{
		op: "put " + u.path, method: http.MethodPost, path: "/uploads/" + u.id + "/complete", header: http.Header{},
		repeatable: true,
	}
	count, whole := u.join(last)
	if count < last {
		return api.Receipt{}, model.Errorf(model.CodeConflict, o.op, "part %d has not been stored", count+1)
	}
	// The server compares the size and the checksum with its parts, which detects one that another client has replaced.
	o.body = api.UploadCompletion{
		Path: u.path, SizeBytes: whole.size, ChecksumCRC32C: encodeChecksum(whole.crc), SHA256: sha256,
	}
	if sha256 != "" {
		// The server sends nothing while it reads and hashes the file. Allow for the lowest rate that is expected of
		// it.
		o.longer = time.Duration(whole.size/copyBytesPerSecond) * time.Second
	}
	u.o.setConditions(o.header)
	return doJSON[api.Receipt](ctx, u.c, o)
}

// AbortUpload deletes an upload and its parts. It returns not_found if the upload has ended already.
func (c *Client) AbortUpload(ctx context.Context, id string) error {
	return c.delete(ctx, &call{op: "abort the upload", method: http.MethodDelete, path: below("/uploads", id)})
}

// Uploads yields the tenant's unfinished uploads. It stops after an error.
func (c *Client) Uploads(ctx context.Context) iter.Seq2[api.Upload, error] {
	return Pages(func(cursor string) ([]api.Upload, string, error) {
		page, err := get[api.UploadList](ctx, c, "list uploads", "/uploads", given("cursor", cursor))
		return page.Uploads, page.NextCursor, err
	})
}

// detail returns a detail of an error, or "".
func detail(err error, name string) string {
	var e *model.Error
	if !errors.As(err, &e) {
		return ""
	}
	return e.Details[name]
}
