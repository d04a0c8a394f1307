package target

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/time/rate"
)

// Target holds objects whose names are separated by slashes. It is safe for concurrent use. A listing shows all Puts
// and Deletes that have returned.
type Target interface {
	// Put stores a new object atomically and durably.
	Put(ctx context.Context, name string, data []byte) error
	// ReadAt fills buf from an offset. It returns ErrUnreadable if the object is missing, too short or on a bad sector.
	ReadAt(ctx context.Context, name string, buf []byte, offset int64) error
	// List returns the objects below a directory, at any depth and in any order.
	List(ctx context.Context, dir string) ([]Object, error)
	// Delete removes an object if it exists.
	Delete(ctx context.Context, name string) error
}

// Locker is a Target that may have object lock.
type Locker interface {
	// RetainLike locks objects for at least as long as the object model. It does nothing if that has no retention,
	// and fails if it may not find out. It returns the number of objects that remain in governance mode, although the
	// model is in compliance mode.
	RetainLike(ctx context.Context, model string, names []string) (weaker int64, _ error)
}

// Object is an item of a listing.
type Object struct {
	Name     string
	Bytes    int64
	Modified time.Time
}

// ErrUnreadable marks a failure that concerns one object, and that no retry cures.
var ErrUnreadable = errors.New("missing or damaged")

// Options configure a target.
type Options struct {
	BytesPerSecond int64  // for reads and writes together; 0: no limit
	Endpoint       string // URL of the S3 service; empty: from the environment, or else AWS
	Getenv         func(name string) string
}

// Open returns the target at a directory, or at s3://bucket/prefix. It does not contact it.
func Open(location string, o Options) (Target, error) {
	limit := rate.NewLimiter(rate.Inf, 0)
	if o.BytesPerSecond > 0 {
		// The burst is the bytes of 50 ms, at most 1 MiB. It also limits the size of each read; see paced.
		limit = rate.NewLimiter(rate.Limit(o.BytesPerSecond), int(min(max(o.BytesPerSecond/20, 1), 1<<20)))
	}
	if rest, isBucket := strings.CutPrefix(location, "s3://"); isBucket {
		return openBucket(rest, o, limit)
	}
	// A mistyped URL, such as s3:/bucket, must not become a local directory.
	if location == "" || strings.Contains(location, "://") || strings.HasPrefix(location, "s3:") {
		return nil, fmt.Errorf("the target %q is neither a directory nor s3://BUCKET/PREFIX", location)
	}
	return &directory{filepath.Clean(location), limit}, nil
}

// paced limits the rate of a reader, and reports its progress.
type paced struct {
	io.Reader
	ctx   context.Context
	limit *rate.Limiter
	moved func()
}

// Read implements io.Reader.
func (r *paced) Read(p []byte) (int, error) {
	// WaitN fails for more than the burst. Without a limit, the burst is 0.
	n, err := r.Reader.Read(p[:min(len(p), cmp.Or(r.limit.Burst(), len(p)))])
	err = cmp.Or(r.limit.WaitN(r.ctx, n), err)
	r.moved()
	return n, err
}
