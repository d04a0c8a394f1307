package mirror

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"tiercel/cluster/mirroring"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/internal/data/multipart"
	"tiercel/messages"
)

// record is the shared state of a fetch: an upload into its staging area. Its parts hold what must not be published,
// and its leases are the locks. It is created atomically, no client can name it, and it ends with the area.
type record struct {
	*multipart.Upload
	m *Mirror
}

const (
	recordMark = "mirror-"
	// The parts of a record.
	partFiles    = "files"    // the file list, as JSON
	partRejected = "rejected" // a file has failed verification
	// driverLock is held by the node that downloads unrequested files, and publishes. In addition, each file that is
	// being downloaded has a lock.
	driverLock = "driver"

	renewInterval = 3 * time.Second
	lockTerm      = 12 * time.Second
	pollInterval  = 500 * time.Millisecond
	maxResumeAge  = 24 * time.Hour // an older fetch resumes only on request
	// quarantine outlasts the retries of clients, so that none appends good content to a rejected prefix.
	quarantine = 10 * time.Minute
)

func recordPrefix(repo mirroring.Repo) string { return recordMark + release.Hash(repo.String()) + "-" }

func (r record) area() string     { return model.StagingOf(r.Row.Path) }
func (r record) commit() string   { return r.Name[strings.LastIndex(r.Name, "-")+1:] }
func (r record) revision() string { return r.Row.File.Meta["revision"] }

// part returns the row of a part, or nil.
func (r record) part(ctx context.Context, name string) (*messages.FileRow, error) {
	parts, _, err := r.Parts(ctx, name[:len(name)-1], 1)
	if len(parts) == 0 || parts[0].Path != name {
		return nil, err
	}
	return parts[0].Row, nil
}

// addPart stores a part unless it exists.
func (r record) addPart(ctx context.Context, name string, data []byte) error {
	req := &model.PutRequest{Body: bytes.NewReader(data), Size: int64(len(data)), MustNotExist: true}
	if _, err := r.PutPart(ctx, name, req); model.CodeOf(err) != model.CodePreconditionFailed {
		return err
	}
	return nil
}

// withLock waits for a lock, and calls work with a context that ends if the lock is lost.
func (r record) withLock(ctx context.Context, name string, work func(context.Context) error) error {
	holder := r.m.env.Random() | 1
	err := r.acquire(ctx, name, holder)
	if err != nil {
		return err
	}
	locked, cancel := context.WithCancelCause(ctx)
	awaitRelease := r.m.spawn(func() {
		for r.m.env.Sleep(locked, renewInterval) {
			err := r.Lease(ctx, name, holder, lockTerm)
			if model.ReasonOf(err) == model.ReasonLeaseHeld || errors.Is(err, multipart.ErrNoUpload) {
				cancel(err)
			}
		}
		ctx, cancel := r.m.env.Timeout(context.WithoutCancel(ctx), renewInterval)
		defer cancel()
		_ = r.Lease(ctx, name, holder, 0) // otherwise it expires
	})
	if err = r.checkQuarantine(locked); err == nil {
		err = work(locked)
	}
	if err != nil {
		err = cmp.Or(context.Cause(locked), err)
	}
	cancel(nil)
	awaitRelease()
	return err
}

// acquire takes a lock once it is free. It polls with reads, which add nothing to the log.
func (r record) acquire(ctx context.Context, name string, holder uint64) error {
	for {
		held, err := r.Leased(ctx, name)
		if err != nil {
			return err
		}
		if !held {
			err = r.Lease(ctx, name, holder, lockTerm)
			if reason := model.ReasonOf(err); reason != model.ReasonLeaseHeld && reason != model.ReasonStagingSealed {
				return err
			}
		}
		if !r.m.env.Sleep(ctx, pollInterval) {
			return context.Cause(ctx)
		}
	}
}

// checkQuarantine returns corrupt if a file has recently failed verification on any node.
func (r record) checkQuarantine(ctx context.Context) error {
	row, err := r.part(ctx, partRejected)
	switch {
	case row == nil:
		return err
	case r.m.age(row.ModifiedUnixMs) > quarantine:
		return r.Remove(ctx, multipart.Parts{{Path: partRejected, Row: row}})
	}
	return model.Errorf(model.CodeCorrupt, op, "the upstream sent content that does not have its hash; try again in %s",
		(quarantine - r.m.age(row.ModifiedUnixMs)).Round(time.Second))
}

// unfinished returns the recent records whose names have a prefix, except for rejected ones.
func (m *Mirror) unfinished(ctx context.Context, tenant, prefix string) (records []record, _ error) {
	page, err := messages.Ask(ctx, m.store, tenant, &messages.UploadsQuery{NamePrefix: prefix})
	for _, u := range page.GetUploads() {
		if m.age(u.Row.File.ModifiedUnixMs) > maxResumeAge {
			continue
		}
		r := record{&multipart.Upload{Store: m.store, Tenant: tenant, Name: u.Ref.Name, Row: u.Row}, m}
		if rejected, err := r.part(ctx, partRejected); rejected == nil && err == nil {
			records = append(records, r)
		}
	}
	return records, err
}

// resumeAbandoned joins the fetches that no node drives. After an error, the next call tries again.
func (m *Mirror) resumeAbandoned() {
	for _, tenant := range m.settings.Tenants {
		records, _ := m.unfinished(m.ctx, tenant, recordMark)
		for _, r := range records {
			repo, _ := mirroring.ParseRepo(r.Row.File.Meta["repository"])
			driven, err := r.Leased(m.ctx, driverLock)
			if err == nil && !driven && m.Allows(tenant, repo) {
				_, _ = m.join(Request{Tenant: tenant, Repo: repo, Revision: r.revision(), Via: m.id}, r.commit())
			}
		}
	}
}
