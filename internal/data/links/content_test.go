package links

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// pinSource is a cluster that records its pins, and fails reads on demand.
type pinSource struct {
	Cluster
	pins            []*recordedPin
	pinErr, readErr error
	service         *Service
}

type recordedPin struct {
	lease    time.Duration
	renewals int
}

func (p *recordedPin) Renew(context.Context) { p.renewals++ }

func (p *recordedPin) Release(_ context.Context, idle time.Duration) { p.lease = min(p.lease, idle) }

func newPinSource() *pinSource {
	s := &pinSource{}
	s.service = New(Config{Cluster: s})
	return s
}

func (*pinSource) Extents(context.Context, string, string, *messages.FileRow) ([]*messages.Extent, error) {
	return []*messages.Extent{{Volume: 1}, {Volume: 2}}, nil
}

func (s *pinSource) ReadAt(context.Context, string, string, *messages.FileRow, uint64, []byte) error {
	return s.readErr
}

func (s *pinSource) Pin(context.Context, messages.PinKind, string, string, []*messages.Extent) (model.Pin, error) {
	if s.pinErr != nil {
		return nil, s.pinErr
	}
	s.pins = append(s.pins, &recordedPin{lease: time.Hour})
	return s.pins[len(s.pins)-1], nil
}

// threeParts returns a file of three parts of 10 bytes.
func threeParts(content uint64) *messages.FileRow {
	return &messages.FileRow{SizeBytes: 30, LinkStamp: &messages.LinkStamp{Link: 1, Content: content}}
}

// readPart reads a part of a file while the catalog has the row `now` at its path.
func (s *pinSource) readPart(ctx context.Context, file, now *messages.FileRow, part uint64) error {
	r := reading{Service: s.service, ref: &messages.LinkRef{Id: 1}, room: 100}
	return r.fill(ctx, &messages.LinkPiece{
		Entry: &messages.LinkEntry{Path: "/a", Row: file, Stamp: file.LinkStamp}, Part: true, Offset: part * 10,
		Length: 10,
	}, now)
}

func TestTransfer_KeepsOnePinUntilItsLastPartAlthoughTheFileIsReplaced(t *testing.T) {
	s, file := newPinSource(), threeParts(7)
	require.NoError(t, s.readPart(t.Context(), file, file, 0))
	require.NoError(t, s.readPart(t.Context(), file, threeParts(8), 1))
	assert.Equal(t, []*recordedPin{{time.Hour, 2}}, s.pins)
	require.NoError(t, s.readPart(t.Context(), file, nil, 2))
	assert.Equal(t, []*recordedPin{{lingerFor, 3}}, s.pins)
}

func TestTransfer_KeepsItsPinOnlyAfterATemporaryFailure(t *testing.T) {
	for code, kept := range map[model.Code]bool{
		model.CodeUnavailable: true, model.CodeNoMaster: true, model.CodeConflict: false, model.CodeCorrupt: false,
	} {
		s, file := newPinSource(), threeParts(7)
		s.readErr = model.Errorf(code, "read", "it fails")
		require.Error(t, s.readPart(t.Context(), file, file, 0))
		assert.Equal(t, kept, s.pins[0].lease > 0, "pin after %s", code)
		s.readErr = nil
		assert.Equal(t, kept, s.readPart(t.Context(), file, nil, 0) == nil, "read of the deleted file after %s", code)
	}
}

func TestTransfer_PinsAgainIfItsFirstPinCameTooLate(t *testing.T) {
	s, file := newPinSource(), threeParts(7)
	s.pinErr = model.Errorf(model.CodeNotFound, "pin", "the content has moved")
	require.Error(t, s.readPart(t.Context(), file, file, 0))
	s.pinErr = nil
	require.NoError(t, s.readPart(t.Context(), file, file, 0))
	assert.Len(t, s.pins, 1)
}

func TestTransfer_TooManyFilesReleaseThePinThatWasUsedLeastRecently(t *testing.T) {
	s := newPinSource()
	for i := range uint64(maxOpenFiles + 1) {
		require.NoError(t, s.readPart(t.Context(), threeParts(i+1), threeParts(i+1), 0))
		require.NoError(t, s.readPart(t.Context(), threeParts(1), nil, 1))
	}
	for i, p := range s.pins {
		assert.Equal(t, i == 1, p.lease == 0, "pin %d", i)
	}
}

func TestOpenFiles_ReleaseTheDuplicatePinOfTwoConcurrentParts(t *testing.T) {
	var open openFiles
	first, second := &recordedPin{lease: time.Hour}, &recordedPin{lease: time.Hour}
	for _, p := range []*recordedPin{first, second} {
		open.replace(t.Context(), threeParts(7), &openFile{row: threeParts(7), pin: p})
	}
	assert.Zero(t, first.lease)
	assert.NotZero(t, second.lease)
	assert.Len(t, open.files, 1)
}

func TestTransfer_HoldsAFileWithACustomersKey(t *testing.T) {
	s, file := newPinSource(), threeParts(7)
	file.Encryption = &messages.Encryption{Mode: uint32(model.WithCustomerKey)}
	require.ErrorContains(t, s.readPart(t.Context(), file, file, 0), "SSE-C")
	assert.Empty(t, s.pins)
}
