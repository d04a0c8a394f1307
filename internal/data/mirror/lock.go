package mirror

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"tiercel/cluster/model"
	"tiercel/internal/data/multipart"
	"tiercel/internal/env"
	"tiercel/messages"
)

// download is the shared state of a file that is being fetched: an upload into the staging area of its commit. It is
// created atomically, and no client can name it. Its lease is the lock of the node that downloads.
type download struct {
	*multipart.Upload
	m *Mirror
}

const (
	lockName     = "download"
	partRejected = "rejected" // an empty part that begins a quarantine; it sorts after the numbered ones

	renewInterval = 3 * time.Second
	lockTerm      = 12 * time.Second
	pollInterval  = 500 * time.Millisecond
	// quarantine outlasts the retries of clients, so that none appends good content to a rejected prefix.
	quarantine = 10 * time.Minute
)

// withLock waits for the lock, and calls work with a context that ends if the lock is lost.
func (d download) withLock(ctx context.Context, work func(context.Context) error) error {
	// A holder must not be 0.
	holder := d.m.env.Random() | 1
	err := d.acquire(ctx, holder)
	if err != nil {
		return err
	}
	locked, cancel := context.WithCancelCause(ctx)
	awaitRelease := d.m.spawn(func() {
		for d.m.env.Sleep(locked, renewInterval) {
			err := d.Lease(ctx, lockName, holder, lockTerm)
			// Only these errors prove that the lock is lost. After any other the work continues, which is safe, because
			// the lock only prevents duplicate work.
			if model.ReasonOf(err) == model.ReasonLeaseHeld || errors.Is(err, multipart.ErrNoUpload) {
				cancel(err)
			}
		}
		ctx, cancel := d.m.env.Timeout(env.ForCleanup(ctx), renewInterval)
		defer cancel()
		// A term of 0 releases the lease.
		_ = d.Lease(ctx, lockName, holder, 0) // otherwise it expires
	})
	if err = d.checkQuarantine(locked); err == nil {
		err = work(locked)
	}
	// If the lock was lost, the work has failed only because it was cancelled. Return why, so that it is retried.
	if err != nil {
		err = cmp.Or(context.Cause(locked), err)
	}
	cancel(nil)
	awaitRelease()
	return err
}

// acquire takes the lock once it is free. It polls with reads, which add nothing to the log.
func (d download) acquire(ctx context.Context, holder uint64) error {
	for {
		held, err := d.Leased(ctx, lockName)
		if err != nil {
			return err
		}
		if !held {
			err = d.Lease(ctx, lockName, holder, lockTerm)
			if model.ReasonOf(err) != model.ReasonLeaseHeld {
				return err
			}
		}
		if !d.m.env.Sleep(ctx, pollInterval) {
			return context.Cause(ctx)
		}
	}
}

// reject begins a quarantine, and removes the parts that have failed verification.
func (d download) reject(ctx context.Context, parts multipart.Parts) error {
	if _, err := d.PutPart(ctx, partRejected, &model.PutRequest{Body: strings.NewReader("")}); err != nil {
		return err
	}
	return d.Remove(ctx, parts)
}

// rejection returns the row of partRejected, or nil.
func (d download) rejection(ctx context.Context) (*messages.FileRow, error) {
	// Parts lists the names after the given one. The first letter skips the numbered parts, but not partRejected.
	parts, _, err := d.Parts(ctx, partRejected[:1], 1)
	if len(parts) == 0 {
		return nil, err
	}
	return parts[0].Row, nil
}

// checkQuarantine returns corrupt if the file has recently failed verification on any node. After the quarantine it
// aborts the upload. The next attempt then has another upload id, by which a reader of the rejected parts notices that
// it must not continue.
func (d download) checkQuarantine(ctx context.Context) error {
	row, err := d.rejection(ctx)
	switch {
	case row == nil:
		return err
	case d.m.age(row.ModifiedUnixMs) > quarantine:
		return cmp.Or(d.Abort(ctx), multipart.ErrNoUpload)
	}
	return model.Errorf(model.CodeCorrupt, op, "the upstream sent content that does not have its hash; try again in %s",
		(quarantine - d.m.age(row.ModifiedUnixMs)).Round(time.Second))
}
