package s3

import (
	"context"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// pinnedContent stands for a reader that holds a pin until it is closed.
type pinnedContent struct {
	io.Reader
	closed bool
}

func (c *pinnedContent) Close() error {
	c.closed = true
	return nil
}

func TestReadAhead_ClosesTheContentWithTheResponse(t *testing.T) {
	content := &pinnedContent{Reader: strings.NewReader("content")}
	body, err := readAhead(content, 7)
	require.NoError(t, err)
	assert.False(t, content.closed)
	require.NoError(t, body.Close())
	assert.True(t, content.closed)
}

func TestReadAhead_ClosesTheContentIfTheFirstReadFails(t *testing.T) {
	content := &pinnedContent{Reader: iotest.ErrReader(io.ErrUnexpectedEOF)}
	_, err := readAhead(content, 7)
	require.ErrorIs(t, err, io.ErrUnexpectedEOF)
	assert.True(t, content.closed)
}

// copyStore records the reader and the write of a copy.
type copyStore struct {
	Store
	content pinnedContent
	put     *model.PutRequest
	refusal error
}

func (s *copyStore) Content(context.Context, string, string, *messages.FileRow, uint64, uint64) (io.ReadCloser, error) {
	return &s.content, nil
}

func (s *copyStore) Put(_ context.Context, req *model.PutRequest) (*messages.PutReply, error) {
	s.put = req
	return &messages.PutReply{Row: &messages.FileRow{}}, s.refusal
}

func TestCopyContent_OffersToShareItsSourceAndClosesIt(t *testing.T) {
	for etag, needsDigest := range map[string]bool{"abc": false, "abc-2": true, "": true} {
		for _, refusal := range []error{nil, model.Errorf(model.CodeQuotaExceeded, "put", "no room")} {
			store := &copyStore{refusal: refusal}
			c := &caller{files: &files{Config: Config{Store: store}}, tenant: "default"}
			row := &messages.FileRow{Version: 5, SizeBytes: 7, Meta: map[string]string{metaETag: etag}}
			kind, _ := storedChecksum(row)
			_, err := c.copyContent(t.Context(), "/pail/a", row, kind, &model.PutRequest{Meta: map[string]string{}})
			require.Equal(t, refusal != nil, err != nil, "%v", err)
			assert.Equal(t, &model.Source{Path: "/pail/a", VersionID: 5}, store.put.CopyOf)
			assert.Equal(t, needsDigest, store.put.Digest != nil, "ETag %q", etag)
			assert.True(t, store.content.closed)
		}
	}
}
