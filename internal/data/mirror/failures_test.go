package mirror

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"net/url"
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

var twoParts = upstream.File{Path: "f", Size: 2 * firstPartBytes, ID: "id"}

// stagedStore has no release, and uploads with the version 1 and at most one part.
type stagedStore struct {
	Store
	part               *messages.ListedFile
	whole              atomic.Pointer[messages.FileRow] // the verified file
	readErr, renewErr  error
	terms              []uint64 // of the leases
	discarded, aborted bool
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
	return &messages.QueryReply{Parts: parts, Uploads: uploads}, nil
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

func (s *stagedStore) ChangeRelease(_ context.Context, m *messages.ChangeRelease) (*messages.CommandResult, error) {
	s.discarded = m.Action == messages.ChangeRelease_DISCARD
	return &messages.CommandResult{}, nil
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

// stagedFetch returns a fetch that has stored the first part of twoParts, and is transferring the second.
func stagedFetch(t *testing.T) (*stagedStore, *Fetch) {
	s := &stagedStore{
		part: &messages.ListedFile{Path: multipart.PartName(1), Row: &messages.FileRow{SizeBytes: firstPartBytes}},
	}
	settings := Settings{Upstream: upstream.Config{URL: &url.URL{}}}
	m := New(env.Live{}, settings, s, slog.New(slog.DiscardHandler), func(api.AuditRecord) {})
	m.ctx, m.lookups = t.Context(), map[key]*lookup{}
	f := &Fetch{
		Commit: "c", m: m, done: make(chan struct{}),
		transfers: map[string]chan struct{}{twoParts.Path: make(chan struct{})},
	}
	f.req.Repo, _ = mirroring.ParseRepo("o/n")
	f.ctx, f.fail = context.WithCancelCause(m.ctx)
	f.record = record{f.upload("record"), m}
	require.NoError(t, f.record.Find(t.Context()))
	return s, f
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
					f.err = twoParts.Mismatch()
					close(f.done)
					return
				}
				meta := map[string]string{upstream.MetaID: twoParts.ID, multipart.MetaUpload: upload}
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

func TestFinish_KeepsStagedContentForARetryOrAQuarantine(t *testing.T) {
	for code, discards := range map[model.Code]bool{
		model.CodeUnavailable: false, model.CodeCorrupt: false, model.CodeQuotaExceeded: true, model.CodeNotFound: true,
	} {
		synctest.Test(t, func(t *testing.T) {
			s, f := stagedFetch(t)
			f.finish(model.Errorf(code, op, "failed"))
			assert.Equal(t, discards, s.discarded, code)
			assert.Error(t, f.ctx.Err(), "the other transfers end")
			_, err := f.m.join(f.req, f.Commit)
			assert.ErrorContains(t, err, "failed", "the next request does not fetch again")
		})
	}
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
		_, err := f.hashStored(t.Context(), f.record.Upload, io.Discard)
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
			assert.ErrorIs(t, f.record.withLock(ctx, driverLock, work), want)
			assert.Zero(t, s.terms[len(s.terms)-1], "the lock is released")
		})
	}
}

func TestWithLock_DoesNoWorkDuringAQuarantine(t *testing.T) {
	for age, works := range map[time.Duration]bool{quarantine / 2: false, 2 * quarantine: true} {
		s, f := stagedFetch(t)
		s.part.Path, s.part.Row.ModifiedUnixMs = partRejected, time.Now().Add(-age).UnixMilli()
		worked := false
		err := f.record.withLock(t.Context(), driverLock, func(context.Context) error { worked = true; return nil })
		assert.Equal(t, works, worked)
		assert.Equal(t, works, err == nil)
	}
}

func TestStart_FreesItsDownloadSlotAfterSuccessOrFailure(t *testing.T) {
	for _, fails := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			s, f := stagedFetch(t)
			file := upstream.File{Path: "other", ID: "id"}
			if fails {
				s.part.Path, s.part.Row.ModifiedUnixMs = partRejected, time.Now().UnixMilli()
			} else {
				s.whole.Store(&messages.FileRow{Meta: map[string]string{upstream.MetaID: file.ID}})
			}
			<-f.start(file, 1)
			require.Equal(t, fails, f.ctx.Err() != nil)
			assert.Zero(t, f.m.downloads, "fails: %v", fails)
		})
	}
}
