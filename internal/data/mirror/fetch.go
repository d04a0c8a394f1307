package mirror

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"tiercel/cluster/mirroring"
	"tiercel/cluster/model"
	"tiercel/internal/data/multipart"
	"tiercel/internal/data/upstream"
	"tiercel/messages"
)

const (
	// Unrequested files above smallBytes are downloaded one at a time, which leaves the link to requested ones.
	smallBytes   = 16 << 20
	smallAtOnce  = 4
	attempts     = 3
	maxBaselines = 4

	failedRef = "/failed/" // begins the key of a failed fetch among the lookups
)

var errStopped = busy("the mirror of this node is not running")

// Fetch is a node's part in fetching one commit.
type Fetch struct {
	Commit string
	Files  []upstream.File // sorted by path

	m         *Mirror
	req       Request // the first one
	beganMs   int64   // Unix time
	record    record
	baselines []*messages.Release // whose unchanged files are reused
	listed    bool                // the fields above are set
	opened    chan struct{}       // closed when listed is set, or the fetch has ended

	ctx  context.Context
	fail context.CancelCauseFunc
	done chan struct{}
	err  error // set before done is closed

	// Guarded by Mirror.mu:
	revisions map[string]Request       // that mean the commit once it is published
	transfers map[string]chan struct{} // by path; closed when the transfer has ended
}

// join returns the node's fetch of a commit, or the error of one that has just failed.
func (m *Mirror) join(req Request, commit string) (*Fetch, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.ctx.Err() != nil {
		return nil, errStopped
	}
	k := key{req.Tenant, req.Repo, commit}
	if l := m.lookups[key{req.Tenant, req.Repo, failedRef + commit}]; l != nil && !m.expired(k, l) {
		return nil, l.err
	}
	f := m.fetches[k]
	if f == nil {
		if len(m.fetches) == maxFetches {
			return nil, busy("this node is fetching %d other repositories", maxFetches)
		}
		f = &Fetch{
			Commit: commit, m: m, req: req, opened: make(chan struct{}), done: make(chan struct{}),
			revisions: map[string]Request{}, transfers: map[string]chan struct{}{}, beganMs: m.env.Now().UnixMilli(),
		}
		f.ctx, f.fail = context.WithCancelCause(m.ctx)
		m.fetches[k] = f
		m.spawn(func() {
			defer f.wake()
			f.err = errStopped // remains after a panic
			f.finish(f.run())
		})
	}
	if _, known := f.revisions[req.Revision]; !known {
		f.revisions[req.Revision] = req
	}
	return f, nil
}

func (f *Fetch) run() error {
	if err := f.open(f.ctx); err != nil {
		return err
	}
	f.listed = true
	close(f.opened)
	return f.retry(func() error {
		err := f.record.withLock(f.ctx, driverLock, f.drive)
		if err != nil && f.published() {
			return nil
		}
		return err
	})
}

// wake tells the waiting requests that the fetch has ended.
func (f *Fetch) wake() {
	close(f.done)
	if !f.listed {
		close(f.opened)
	}
}

func (f *Fetch) published() bool {
	all, _ := f.m.awaitReleases(f.m.ctx, f.req.Tenant, f.req.Repo) // nil after an error
	return slices.ContainsFunc(all, func(r *messages.Release) bool { return r.Name == f.Commit })
}

// finish ends the node's part. A transient failure keeps the staged content for the next attempt.
func (f *Fetch) finish(err error) {
	m, ttl := f.m, lookupTTL
	f.err = nil
	if err != nil && !f.published() {
		f.err = cmp.Or(context.Cause(f.ctx), err)
	}
	f.fail(f.err)
	if isTransient(f.err) {
		ttl = retryAfter
		f.err = busy("the fetch was interrupted: %v", f.err)
	} else if f.err != nil && model.CodeOf(f.err) != model.CodeCorrupt && f.record.Row != nil {
		_ = m.releases(f.req.Tenant).Discard(m.ctx, f.record.area()) // otherwise it expires
	}
	m.mu.Lock()
	delete(m.fetches, key{f.req.Tenant, f.req.Repo, f.Commit})
	if f.err != nil {
		maps.DeleteFunc(m.lookups, m.expired)
		failed := key{f.req.Tenant, f.req.Repo, failedRef + f.Commit}
		m.lookups[failed] = &lookup{err: f.err, expires: m.env.Now().Add(ttl)}
	}
	m.mu.Unlock()
	if f.err != nil {
		m.record(f.req, f.Commit, "fetch", f.err)
		m.report(f.req, f.err)
		return
	}
	f.setRevisions()
}

// isTransient reports whether a retry may succeed without a change by the operator or the upstream.
func isTransient(err error) bool {
	switch model.CodeOf(err) {
	case model.CodeNotFound:
		return errors.Is(err, multipart.ErrNoUpload)
	case model.CodeQuotaExceeded, model.CodeClusterFull, model.CodeTooLarge, model.CodePermissionDenied,
		model.CodeCorrupt, model.CodeInvalidArgument:
		return false
	}
	return err != nil
}

func (f *Fetch) retry(try func() error) error {
	for n := 1; ; n++ {
		if err := try(); !isTransient(err) || n == attempts || !f.m.env.Sleep(f.ctx, time.Duration(n)*time.Second) {
			return err
		}
	}
}

// open finds or creates the record, and reads the file list.
func (f *Fetch) open(ctx context.Context) error {
	f.record = record{f.upload(recordPrefix(f.req.Repo) + f.Commit), f.m}
	all, err := f.m.releases(f.req.Tenant).List(ctx, f.req.Repo.Directory())
	if err != nil {
		return err
	}
	f.baselines = all[:min(len(all), maxBaselines)]
	var list *messages.FileRow
	if err = f.record.Find(ctx); err == nil {
		list, err = f.record.part(ctx, partFiles)
	}
	if err != nil && !errors.Is(err, multipart.ErrNoUpload) {
		return err
	}
	if list == nil {
		return f.begin(ctx)
	}
	content, err := f.openPart(ctx, f.record.Upload, &messages.ListedFile{Path: partFiles, Row: list}, 0)
	if err != nil {
		return err
	}
	defer content.Close()
	return cmp.Or(storeError(json.NewDecoder(content).Decode(&f.Files)), f.record.checkQuarantine(ctx))
}

// list reads the file list from the upstream, and applies the limits.
func (f *Fetch) list(ctx context.Context) (err error) {
	ctx, cancel := f.m.env.Timeout(ctx, 10*lookupTimeout)
	defer cancel()
	f.Files, err = f.m.upstream.Via(f.req.Via).Files(ctx, f.req.Repo, f.Commit, maxFiles)
	size := int64(0)
	for _, file := range f.Files {
		size += file.Size
	}
	const advice = "; copy it, or a part of it, with 'tiercel hub import'"
	switch {
	case model.CodeOf(err) == model.CodeTooLarge:
		return model.Errorf(model.CodeTooLarge, op, "%s has more than %d files"+advice, f.req.Repo, maxFiles)
	case size > f.m.settings.MaxBytes:
		return model.Errorf(model.CodeTooLarge, op, "%s has %d bytes, above --hub-max-size"+advice, f.req.Repo, size)
	}
	return err
}

// begin creates the staging area and the record. If another node is faster, it uses those of that node.
func (f *Fetch) begin(ctx context.Context) error {
	if err := f.list(ctx); err != nil {
		return err
	}
	revision := f.req.Revision
	if revision == mirroring.Main {
		current, err := f.m.release(ctx, f.req, mirroring.Main)
		if err != nil {
			return err
		}
		if f.overtakenBy(current) { // the listing may have taken minutes
			revision = f.Commit
		}
	}
	service := f.m.releases(f.req.Tenant)
	area, err := service.StagePrivately(ctx, f.req.Repo.Directory())
	if err != nil {
		return err
	}
	err = f.beginUpload(ctx, f.record.Upload, area+op,
		map[string]string{"repository": f.req.Repo.String(), "revision": revision})
	if err == nil && f.record.area() == area {
		f.m.record(f.req, f.Commit, "begin", nil)
	} else if err := cmp.Or(err, service.Discard(ctx, area)); err != nil {
		return err
	}
	list, _ := json.Marshal(f.Files) // strings and numbers
	return f.record.addPart(ctx, partFiles, list)
}

// drive stages all files, and publishes them.
func (f *Fetch) drive(ctx context.Context) error {
	service := f.m.releases(f.req.Tenant)
	if f.published() { // just before this record began
		return service.Discard(ctx, f.record.area())
	}
	// Many repositories have their weights in several formats, and clients prefer safetensors.
	var small, preferred, others []upstream.File
	for _, file := range f.Files {
		switch {
		case file.Size <= smallBytes:
			small = append(small, file)
		case strings.HasSuffix(file.Path, ".safetensors"):
			preferred = append(preferred, file)
		default:
			others = append(others, file)
		}
	}
	f.stage(ctx, small, smallAtOnce)
	f.stage(ctx, slices.Concat(preferred, others), 1)
	err := context.Cause(ctx)
	if err != nil {
		return err
	}
	if owns, err := f.m.Owns(ctx, f.req.Tenant, f.req.Repo); !owns {
		return cmp.Or[error](err, model.Errorf(model.CodePermissionDenied, op,
			"%s has received local content, so it is no longer mirrored", f.req.Repo.Directory()))
	}
	return f.publish(f.ctx) // the lock ends with the area, so its context does not apply
}

// stage transfers files in their order, so many at a time. It returns when they are staged, or ctx has ended.
func (f *Fetch) stage(ctx context.Context, files []upstream.File, atOnce int) {
	var taken atomic.Int64
	for range atOnce {
		wait := f.m.spawn(func() {
			for n := taken.Add(1); n <= int64(len(files)) && ctx.Err() == nil; n = taken.Add(1) {
				_ = f.m.env.Wait(ctx, f.start(files[n-1], 0)) // the caller checks ctx
			}
		})
		defer wait()
	}
}

// start begins the transfer of a file unless it has begun, and returns the channel of its end. It returns nil if the
// node lacks so many download slots. A failed transfer fails the fetch.
func (f *Fetch) start(file upstream.File, slots int) <-chan struct{} {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	if f.transfers[file.Path] == nil && f.ctx.Err() == nil && f.m.downloads+slots <= maxDownloads {
		f.m.downloads += slots
		done := make(chan struct{})
		f.transfers[file.Path] = done
		f.m.spawn(func() {
			defer close(done)
			defer func() {
				f.m.mu.Lock()
				defer f.m.mu.Unlock()
				f.m.downloads -= slots
			}()
			f.m.guard(func() { // before done is closed, which would otherwise mean success
				if err := f.retry(func() error { return f.transfer(file) }); err != nil {
					f.fail(err)
				}
			})
		})
	}
	return f.transfers[file.Path]
}
