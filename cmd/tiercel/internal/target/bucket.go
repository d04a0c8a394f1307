package target

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	"tiercel/internal/trust/certs"
)

const (
	stallTimeout = 2 * time.Minute // without progress
	// maxPause ends the pauses between the tries of a transfer, which double. The library repeats a failed request only
	// for seconds, and none that stalls or breaks off.
	maxPause = 3 * time.Minute
	lockers  = 16 // concurrent requests of RetainLike
)

// bucket is a target on an S3 service.
type bucket struct {
	client       *minio.Core
	name, prefix string
	limit        *rate.Limiter
	reached      atomic.Bool // a request has succeeded, so a failure is no mistake in the address
	damaged      sync.Map    // the names of the objects that ReadAt has found unreadable in part
}

func openBucket(location string, o Options, limit *rate.Limiter) (Target, error) {
	b := &bucket{limit: limit}
	b.name, b.prefix, _ = strings.Cut(strings.TrimRight(location, "/")+"/", "/")
	endpoint := cmp.Or(o.Endpoint, o.Getenv("AWS_ENDPOINT_URL_S3"), o.Getenv("AWS_ENDPOINT_URL"),
		"https://s3.amazonaws.com")
	u, err := url.Parse(endpoint)
	if err != nil || (u.Scheme != "http" && u.Scheme != "https") || strings.Trim(u.Path, "/") != "" {
		return nil, fmt.Errorf("the S3 endpoint %q must be http://HOST or https://HOST", endpoint)
	}
	keys := credentials.NewChainCredentials([]credentials.Provider{
		&credentials.Static{Value: credentials.Value{
			AccessKeyID: o.Getenv("AWS_ACCESS_KEY_ID"), SecretAccessKey: o.Getenv("AWS_SECRET_ACCESS_KEY"),
			SessionToken: o.Getenv("AWS_SESSION_TOKEN"), SignerType: credentials.SignatureV4,
		}},
		&credentials.FileAWSCredentials{}, &credentials.IAM{Client: &http.Client{Timeout: 10 * time.Second}},
	})
	if found, _ := keys.GetWithContext(nil); found.AccessKeyID == "" { // the library would continue anonymously
		return nil, errors.New("there are no S3 credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	}
	transport, err := minio.DefaultTransport(true)
	if bundle := o.Getenv("AWS_CA_BUNDLE"); bundle != "" && err == nil {
		transport.TLSClientConfig.RootCAs, err = certs.Authorities(bundle)
	}
	if err != nil {
		return nil, err
	}
	b.client, err = minio.NewCore(u.Host, &minio.Options{
		Creds: keys, Transport: transport, Secure: u.Scheme == "https",
		Region: cmp.Or(o.Getenv("AWS_REGION"), o.Getenv("AWS_DEFAULT_REGION")),
	})
	return b, err
}

// transfer calls try until it succeeds, the service refuses, or the pauses reach maxPause. try must call moved while it
// makes progress. Nothing is retried before the first success, so that a wrong address fails quickly.
func (b *bucket) transfer(ctx context.Context, try func(ctx context.Context, moved func()) error) (err error) {
	for pause := time.Second; ; pause *= 2 {
		watched, cancel := context.WithCancelCause(ctx)
		timer := time.AfterFunc(stallTimeout, func() { cancel(fmt.Errorf("no progress for %v", stallTimeout)) })
		if err = try(watched, func() { timer.Reset(stallTimeout) }); err != nil {
			err = cmp.Or(context.Cause(watched), err)
		}
		timer.Stop()
		cancel(nil)
		if err == nil {
			b.reached.Store(true)
		}
		if err == nil || isFinal(err) || !b.reached.Load() || pause > maxPause {
			return err
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(pause):
		}
	}
}

// isFinal reports whether a retry is useless. S3 sends RequestTimeout with the status 400, although a retry can help.
func isFinal(err error) bool {
	r := minio.ToErrorResponse(err)
	return errors.Is(err, ErrUnreadable) || r.StatusCode == http.StatusInsufficientStorage ||
		(r.StatusCode/100 == 4 && r.StatusCode != http.StatusTooManyRequests && r.Code != "RequestTimeout")
}

// Put implements Target. A bucket with object lock requires the MD5.
func (b *bucket) Put(ctx context.Context, name string, data []byte) error {
	sum := md5.Sum(data)
	return b.transfer(ctx, func(ctx context.Context, moved func()) error {
		content := bytes.NewReader(data)
		// The library repeats a request only if it can seek in the body.
		body := struct {
			io.Reader
			io.Seeker
		}{&paced{content, ctx, b.limit, moved}, content}
		// The empty argument is the SHA-256, which is not sent. The service verifies the body by its MD5.
		_, err := b.client.PutObject(ctx, b.name, b.prefix+name, body, int64(len(data)),
			base64.StdEncoding.EncodeToString(sum[:]), "", minio.PutObjectOptions{DisableContentSha256: true})
		return err
	})
}

// RetainLike implements Locker.
func (b *bucket) RetainLike(ctx context.Context, model string, names []string) (int64, error) {
	mode, until, err := b.retention(ctx, model)
	if err != nil || until.IsZero() {
		return 0, err
	}
	var weaker atomic.Int64
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(lockers)
	for _, name := range names {
		all.Go(func() error {
			got, err := b.retain(ctx, name, mode, until)
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			if mode == minio.Compliance && got != mode {
				weaker.Add(1)
			}
			return nil
		})
	}
	err = all.Wait()
	return weaker.Load(), err
}

// retain locks an object at least until a time, preferably in a mode. It returns the mode that the object has then.
func (b *bucket) retain(
	ctx context.Context, name string, mode minio.RetentionMode, until time.Time,
) (minio.RetentionMode, error) {
	set := func(mode minio.RetentionMode, until time.Time, bypass bool) error {
		return b.transfer(ctx, func(ctx context.Context, _ func()) error {
			return b.client.PutObjectRetention(ctx, b.name, b.prefix+name,
				minio.PutObjectRetentionOptions{Mode: &mode, RetainUntilDate: &until, GovernanceBypass: bypass})
		})
	}
	refused := set(mode, until, false)
	if refused == nil {
		return mode, nil
	}
	// A service refuses to shorten a retention, and to change its mode.
	hasMode, hasUntil, err := b.retention(ctx, name)
	if err != nil || hasUntil.IsZero() {
		return "", refused
	}
	if hasUntil.After(until) {
		until = hasUntil // a bypass would also permit an earlier date
	}
	// The cases: raise governance to compliance, which needs the right to bypass; accept a retention that lasts long
	// enough; report a refusal that has neither cause; or extend the retention in the mode that it has.
	switch {
	case hasMode == minio.Governance && mode == minio.Compliance && set(mode, until, true) == nil:
		return mode, nil
	case hasUntil.Equal(until):
		return hasMode, nil
	case hasMode == mode:
		return "", refused
	}
	return hasMode, set(hasMode, until, false)
}

// retention returns the zero time for an object without one.
func (b *bucket) retention(ctx context.Context, name string) (mode minio.RetentionMode, until time.Time, err error) {
	err = b.transfer(ctx, func(ctx context.Context, _ func()) error {
		info, err := b.client.StatObject(ctx, b.name, b.prefix+name, minio.StatObjectOptions{})
		mode = minio.RetentionMode(info.Metadata.Get("X-Amz-Object-Lock-Mode"))
		until, _ = time.Parse(time.RFC3339, info.Metadata.Get("X-Amz-Object-Lock-Retain-Until-Date"))
		if err != nil || !until.IsZero() || cmp.Or(info.VersionID, "null") == "null" { // only versions have locks
			return err
		}
		// A service omits those headers if the credential may not read them. Only this request shows the difference.
		hasMode, hasUntil, err := b.client.GetObjectRetention(ctx, b.name, b.prefix+name, "")
		if hasMode != nil && hasUntil != nil {
			mode = *hasMode
			until = *hasUntil
		}
		switch minio.ToErrorResponse(err).StatusCode {
		case http.StatusNotFound, http.StatusBadRequest, http.StatusMethodNotAllowed, http.StatusNotImplemented:
			return nil // the object, the bucket or the service has no lock
		}
		return err
	})
	return mode, until, err
}

// ReadAt implements Target.
func (b *bucket) ReadAt(ctx context.Context, name string, buf []byte, offset int64) error {
	var o minio.GetObjectOptions
	unreadable := fmt.Errorf("%s is %w", name, ErrUnreadable)
	if len(buf) == 0 || offset < 0 || o.SetRange(offset, offset+int64(len(buf))-1) != nil {
		return unreadable
	}
	read := func(ctx context.Context, moved func()) error {
		body, info, _, err := b.client.GetObject(ctx, b.name, b.prefix+name, o)
		if code := minio.ToErrorResponse(err).Code; code == minio.NoSuchKey || code == minio.InvalidRange {
			return unreadable
		} else if err != nil {
			return err
		}
		defer body.Close()
		// S3 shortens a range that ends beyond the object, so a short body means a truncated object. A negative size is
		// unknown.
		if info.Size >= 0 && info.Size < int64(len(buf)) {
			return unreadable
		}
		_, err = io.ReadFull(&paced{body, ctx, b.limit, moved}, buf)
		return err
	}
	_, damaged := b.damaged.Load(name)
	err := b.transfer(ctx, func(ctx context.Context, moved func()) error {
		err := read(ctx, moved)
		if damaged && mayBeDamage(err) { // the search for its intact ranges must not wait minutes for each one
			return fmt.Errorf("%w (%w)", unreadable, err)
		}
		return err
	})
	// The listing only tests whether the service itself works; its result is not used.
	if !damaged && mayBeDamage(err) {
		if _, down := b.List(ctx, name); down == nil { // the service works, but keeps failing for this object
			b.damaged.Store(name, true)
			return fmt.Errorf("%w (%w)", unreadable, err)
		}
	}
	return err
}

// mayBeDamage reports whether a read has failed as it does for a damaged object: with an internal error, or with a body
// that breaks off.
func mayBeDamage(err error) bool {
	return minio.ToErrorResponse(err).StatusCode == http.StatusInternalServerError ||
		errors.Is(err, io.ErrUnexpectedEOF)
}

// List implements Target.
func (b *bucket) List(ctx context.Context, dir string) (objects []Object, _ error) {
	err := b.transfer(ctx, func(ctx context.Context, moved func()) error {
		// A retry lists from the beginning.
		objects = nil
		all := minio.ListObjectsOptions{Prefix: b.prefix + dir + "/", Recursive: true}
		for o := range b.client.ListObjectsIter(ctx, b.name, all) {
			if o.Err != nil {
				return o.Err
			}
			objects = append(objects, Object{strings.TrimPrefix(o.Key, b.prefix), o.Size, o.LastModified})
			moved()
		}
		return ctx.Err() // the listing ends silently then
	})
	return objects, err
}

// Delete implements Target.
func (b *bucket) Delete(ctx context.Context, name string) error {
	return b.transfer(ctx, func(ctx context.Context, _ func()) error {
		return b.client.RemoveObject(ctx, b.name, b.prefix+name, minio.RemoveObjectOptions{})
	})
}
