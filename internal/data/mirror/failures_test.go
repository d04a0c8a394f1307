package mirror

import (
	"bytes"
	"context"
	"io"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/mirroring"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/internal/data/multipart"
	"tiercel/internal/data/upstream"
	"tiercel/internal/env"
	"tiercel/messages"
)

var twoParts = upstream.File{Path: "f", Size: 2 * firstPartBytes, Sum: "id"}

// stagedStore has no release, and uploads with the version 1 and at most one part.
type stagedStore struct {
	Store
	part              *messages.ListedFile
	whole             atomic.Pointer[messages.FileRow] // the verified file
	readErr, renewErr error
	terms             []uint64 // of the leases
	aborted           bool
}

func (s *stagedStore) Query(_ context.Context, q *messages.Query) (*messages.QueryReply, error) {
	upload := &messages.ListedUpload{
		Ref: &messages.MultipartRef{Name: q.GetUploads().GetNamePrefix()},
		Row: &messages.MultipartRow{File: &messages.FileRow{Version: 1}},
	}
	parts := &messages.PartsPage{}
	if s.part.GetPath() > q.GetParts().GetAfter() {
		parts.Parts = append(parts.Parts, s.part)
	}
	uploads := &messages.UploadsPage{Uploads: []*messages.ListedUpload{upload}}
	return &messages.QueryReply{Parts: parts, Uploads: uploads, ReleaseDirectories: &messages.ReleaseDirectories{}}, nil
}

func (s *stagedStore) Stat(context.Context, string, string, bool) (*messages.StatReply, error) {
	return &messages.StatReply{Row: s.whole.Load()}, nil
}

func (*stagedStore) Extents(context.Context, string, string, *messages.FileRow) ([]*messages.Extent, error) {
	return nil, nil
}

func (*stagedStore) PartExtents(
	context.Context, string, *messages.MultipartRef, *messages.FileRow,
) ([]*messages.Extent, error) {
	return nil, nil
}

func (s *stagedStore) OpenExtents(_ context.Context, _ []*messages.Extent, from, to uint64) io.ReadCloser {
	if s.readErr != nil {
		return io.NopCloser(iotest.ErrReader(s.readErr))
	}
	return io.NopCloser(bytes.NewReader(make([]byte, to-from)))
}

func (*stagedStore) List(context.Context, *messages.List) (*messages.ListReply, error) {
	return &messages.ListReply{}, nil
}

func (s *stagedStore) ChangeMultipart(
	ctx context.Context, m *messages.ChangeMultipart,
) (*messages.CommandResult, error) {
	s.aborted = m.Action == messages.ChangeMultipart_ABORT
	if m.Lease != nil && ctx.Err() == nil {
		if s.terms = append(s.terms, m.Lease.TermMs); len(s.terms) > 1 {
			return nil, s.renewErr
		}
	}
	return &messages.CommandResult{}, nil
}

// stagedFetch returns a commit that has stored the first part of twoParts, and is transferring the second.
func stagedFetch(t *testing.T) (*stagedStore, *Commit) {
	s := &stagedStore{
		part: &messages.ListedFile{Path: multipart.PartName(1), Row: &messages.FileRow{SizeBytes: firstPartBytes}},
	}
	m := New(env.Live{}, Settings{
		Upstream: upstream.Config{URL: &url.URL{}}, Allow: mirroring.AllowList{repo.Name}, Tenants: []string{tenant},
	}, s, quiet, func(api.AuditRecord) {})
	c := &Commit{ID: "c", m: m, req: Request{Tenant: tenant, Repo: repo}}
	m.ctx, m.downloads.jobs = t.Context(), map[key]*job[struct{}]{c.req.key("c/f"): {done: make(chan struct{})}}
	return s, c
}

func TestSend_CompletesARangeOnlyIfItsContentIsVerified(t *testing.T) {
	for name, upload := range map[string]string{"verified": "1", "restarted": "2", "rejected": ""} {
		synctest.Test(t, func(t *testing.T) {
			s, f := stagedFetch(t)
			r, err := f.Open(t.Context(), twoParts, 5, 15)
			require.NoError(t, err)
			var sent atomic.Int64
			time.AfterFunc(time.Minute, func() {
				assert.EqualValues(t, 9, sent.Load(), "single bytes prevent a timeout")
				if upload == "" {
					job := f.start(twoParts)
					job.err = twoParts.Mismatch()
					close(job.done)
					return
				}
				meta := map[string]string{upstream.MetaID: twoParts.Sum, multipart.MetaUpload: upload}
				s.whole.Store(&messages.FileRow{SizeBytes: uint64(twoParts.Size), Meta: meta})
			})
			err = r.Send(func(p []byte) error { sent.Add(int64(len(p))); return nil })
			assert.Equal(t, name == "verified", err == nil, "%s: %v", name, err)
			assert.Equal(t, name == "verified", sent.Load() == 10, name)
		})
	}
}

func TestOpen_LetsTheClientRetryBeforeItTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, f := stagedFetch(t)
		began := time.Now()
		_, err := f.Open(t.Context(), twoParts, firstPartBytes, twoParts.Size)
		assert.Equal(t, model.CodeOverloaded, model.CodeOf(err))
		assert.Less(t, time.Since(began), 10*time.Second)
	})
}

func TestHashStored_StartsAgainOnlyIfAPartIsLost(t *testing.T) {
	for _, c := range []struct {
		part    int32
		readErr error
		aborts  bool
	}{
		{2, nil, true},
		{1, model.Errorf(model.CodeCorrupt, op, "damaged"), true},
		{1, model.Errorf(model.CodeNotFound, op, "moved"), false},
	} {
		s, f := stagedFetch(t)
		s.part.Path, s.readErr = multipart.PartName(c.part), c.readErr
		_, err := f.hashStored(t.Context(), f.downloadOf(twoParts).Upload, io.Discard)
		assert.True(t, isTransient(err), c)
		assert.Equal(t, c.aborts, s.aborted, c)
	}
}

func TestWithLock_StopsTheWorkOnlyIfTheLockIsLost(t *testing.T) {
	taken := model.Errorf(model.CodeConflict, op, "taken").With(model.DetailReason, model.ReasonLeaseHeld)
	for renewErr, want := range map[error]error{
		taken: taken, multipart.ErrNoUpload: multipart.ErrNoUpload, assert.AnError: context.DeadlineExceeded,
	} {
		synctest.Test(t, func(t *testing.T) {
			s, f := stagedFetch(t)
			s.renewErr = renewErr
			ctx, cancel := context.WithTimeout(t.Context(), lockTerm-time.Second)
			defer cancel()
			work := func(ctx context.Context) error { return f.m.env.Wait(ctx, nil) }
			assert.ErrorIs(t, f.downloadOf(twoParts).withLock(ctx, work), want)
			assert.Zero(t, s.terms[len(s.terms)-1], "the lock is released")
		})
	}
}

// The catalog rejects such a release only from cluster version 31 on, so the mirror must not propose it.
func TestEnsure_PublishesNoFirstReleaseThatWouldHideFiles(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		m, hidden := w.start(), strings.TrimSuffix(repo.Directory(), "/")+"@backup/w"
		put := func() {
			req := &model.PutRequest{Tenant: tenant, Path: hidden, Body: strings.NewReader("")}
			require.NoError(t, messages.PutError(w.Put(t.Context(), req)))
		}
		put()
		_, err := m.Ensure(t.Context(), Request{Tenant: tenant, Repo: repo, Revision: w.commit("v1", "1")})
		assert.ErrorContains(t, err, "@backup/ would become the address of a release")
		_, proposed := w.senders.Load("PUBLISH")
		assert.False(t, proposed)

		_, err = w.Delete(t.Context(), tenant, hidden, nil)
		require.NoError(t, err)
		w.list(m, w.commit("v2", "2"))
		put()
		w.list(m, w.commit("v3", "3")) // a file that is hidden already must not block the mirror
	})
}
