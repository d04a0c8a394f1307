package tiercel

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

// Backup describes a backup, from the response headers.
type Backup struct {
	Index, Generation uint64
	ClusterID         string
	Bytes             int64
	// ID names the pin that keeps the content of the backup until RestorableUntil. Both are empty without a pin.
	ID              uint64
	RestorableUntil api.Timestamp
}

// Backups returns the backups whose content the cluster still keeps.
func (c *Client) Backups(ctx context.Context) (api.BackupList, error) {
	return get[api.BackupList](ctx, c, "list backups", "/cluster/backups", nil)
}

// ReleaseBackup lets the cluster free the content that only this backup needs. It returns not_found for an unknown id.
func (c *Client) ReleaseBackup(ctx context.Context, id uint64) error {
	return c.do(ctx, order{
		op: "release backup", method: http.MethodDelete, path: "/cluster/backups/" + strconv.FormatUint(id, 10),
	})
}

// Backup writes the whole catalog at one log index to sink. After a broken connection
// it begins anew, with the state as it is then. progress receives the bytes written, or taken back; it may be nil.
func (c *Client) Backup(ctx context.Context, sink Sink, progress func(int64)) (Backup, error) {
	const op = "backup"
	if progress == nil {
		progress = func(int64) {}
	}
	var made Backup
	began := false
	err := c.repeat(ctx, op, true, func(time.Duration) (bool, error) {
		if began {
			if err := sink.Restart(); err != nil {
				return false, err
			}
			progress(-made.Bytes)
		}
		began = true
		made = Backup{}
		// A failed attempt is never progress, because the next one starts over.
		return false, c.backupOnce(ctx, &made, sink, progress)
	})
	return made, err
}

func (c *Client) backupOnce(ctx context.Context, made *Backup, sink Sink, progress func(int64)) error {
	ctx, w := newWatch(ctx, c.timeout, errStalled)
	defer w.stop()
	k := &call{op: "backup", method: http.MethodGet, path: "/cluster/backup"}
	// The server answers 202 after each step of progress until its snapshot is complete. The header asks for that: 0
	// begins a backup, and the number in a 202 continues it.
	const pending = "X-Backup-Pending"
	k.header = http.Header{pending: {"0"}}
	resp, err := c.send(ctx, k)
	for err == nil && resp.StatusCode == http.StatusAccepted && resp.Header.Get(pending) != "" {
		_ = resp.Body.Close() // it is empty
		w.moved()
		k.header.Set(pending, resp.Header.Get(pending))
		resp, err = c.send(ctx, k)
	}
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	// A missing header leaves its field 0. Only the index is required, and is checked below.
	made.Index, _ = strconv.ParseUint(resp.Header.Get("X-Backup-Index"), 10, 64)
	made.Generation, _ = strconv.ParseUint(resp.Header.Get("X-Backup-Generation"), 10, 64)
	made.ClusterID = resp.Header.Get("X-Cluster-ID")
	made.ID, _ = strconv.ParseUint(resp.Header.Get("X-Backup-ID"), 10, 64)
	made.RestorableUntil = api.Timestamp(resp.Header.Get("X-Backup-Restorable-Until"))
	if made.Index == 0 || resp.ContentLength <= 0 {
		return model.Errorf(model.CodeInternal, k.op, "the answer is not a backup; is this a Tiercel server?")
	}
	buf := make([]byte, copyBufferBytes)
	for {
		n, err := resp.Body.Read(buf)
		if n > 0 {
			w.moved()
			if _, err := sink.Write(buf[:n]); err != nil {
				return model.Errorf(model.CodeUnavailable, k.op, "the backup cannot be written: %w", err)
			}
			made.Bytes += int64(n)
			progress(int64(n))
		}
		switch {
		case err == io.EOF && made.Bytes == resp.ContentLength:
			return nil
		case err == io.EOF:
			err = io.ErrUnexpectedEOF
			fallthrough
		case err != nil:
			return c.transportError(ctx, k, err)
		}
	}
}

// BackupCall sends one encoded call of `tiercel backup`, and returns the encoded answer. That protocol changes with the
// version of the server. If the call moves many bytes, it may go to any node.
func (c *Client) BackupCall(
	ctx context.Context, op, contentType string, chunks [][]byte, moves int64,
) (answer []byte, err error) {
	const maxBytes = 16 << 20
	k := call{op: op, method: http.MethodPost, path: "/cluster/backup-calls"}
	k.header = http.Header{"Content-Type": {contentType}}
	for _, chunk := range chunks {
		k.length += int64(len(chunk))
	}
	// moves is the size of the content that the call transfers in either direction, and may exceed that of its body.
	c.spreadBody(ctx, &k, moves)
	err = c.repeat(ctx, op, true, func(time.Duration) (bool, error) {
		ctx, w := newWatch(ctx, c.timeout, errStalled)
		defer w.stop()
		// Each attempt has its own copy of the call. It also needs its own slice of chunks, because reading net.Buffers
		// consumes the slice.
		k := k
		k.watch = w
		k.body = func() (io.Reader, error) {
			return &watched{Reader: new(net.Buffers(slices.Clone(chunks))), watch: w}, nil
		}
		resp, err := c.send(ctx, &k)
		if err != nil {
			return false, err
		}
		defer resp.Body.Close()
		// A proxy may have removed Content-Length, so it only sizes the buffer. ReadFrom needs MinRead spare bytes.
		buffer := bytes.NewBuffer(make([]byte, 0, min(max(resp.ContentLength, 0), maxBytes)+bytes.MinRead))
		if _, err := buffer.ReadFrom(io.LimitReader(&watched{Reader: resp.Body, watch: w}, maxBytes+1)); err != nil {
			return false, c.classifyReadError(ctx, &k, err)
		}
		if buffer.Len() > maxBytes {
			return false, model.Errorf(model.CodeTooLarge, op, "the response has more than %d bytes", maxBytes)
		}
		answer = buffer.Bytes()
		return false, nil
	})
	return answer, err
}
