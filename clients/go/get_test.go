package tiercel

import (
	"bytes"
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/clients/go/clienttest"
	"tiercel/cluster/model"
)

type memorySink struct {
	bytes.Buffer
	restarts int
}

func (m *memorySink) Restart() error { m.Reset(); m.restarts++; return nil }

type fullSink struct{ memorySink }

func (*fullSink) Write([]byte) (int, error) { return 0, errors.New("no space left on device") }

func TestGet_ResumesWhereTheConnectionBroke(t *testing.T) {
	s := clienttest.New(t)
	s.Store("/x", large)
	failing(s, http.MethodGet, clienttest.Fault{CutAfter: 1_000_000},
		clienttest.Fault{Status: 503, Code: "unavailable"}, clienttest.Fault{CutAfter: 500_000})
	sink, progress := &memorySink{}, int64(0)
	info, err := newClient(t, s, time.Minute).Get(t.Context(), "/x", sink, Resume{}, func(n int64) { progress += n })
	require.NoError(t, err)
	assert.Equal(t, large, sink.String())
	assert.Equal(t, int64(len(large)), info.SizeBytes)
	assert.Equal(t, int64(len(large)), progress)
	assert.Zero(t, sink.restarts)
	assert.Equal(t, 4, s.Count("GET"))
}

func TestGet_BeginsAnewWhenTheFileWasReplaced(t *testing.T) {
	s := clienttest.New(t)
	s.Store("/x", large)
	replace := func() { s.Store("/x", "new content") }
	failing(s, http.MethodGet, clienttest.Fault{CutAfter: 1_000_000}, clienttest.Fault{Before: replace})
	sink, progress := &memorySink{}, int64(0)
	_, err := newClient(t, s, time.Minute).Get(t.Context(), "/x", sink, Resume{}, func(n int64) { progress += n })
	require.NoError(t, err)
	assert.Equal(t, "new content", sink.String())
	assert.Equal(t, 1, sink.restarts)
	assert.Equal(t, int64(11), progress)
}

func TestGet_BeginsAnewWhenTheRangeIsIgnored(t *testing.T) {
	s := clienttest.New(t)
	s.Store("/x", large)
	failing(s, http.MethodGet, clienttest.Fault{CutAfter: 1_000_000}, clienttest.Fault{IgnoreRange: true})
	sink := &memorySink{}
	_, err := newClient(t, s, time.Minute).Get(t.Context(), "/x", sink, Resume{}, nil)
	require.NoError(t, err)
	assert.Equal(t, large, sink.String())
	assert.Equal(t, 1, sink.restarts)
}

func TestGet_ContinuesWhatAnEarlierRunLeft(t *testing.T) {
	s := clienttest.New(t)
	f := s.Store("/x", large)
	part := []byte(large[:12345])
	for name, c := range map[string]struct {
		etag, part string
		restarts   int
	}{
		"the same version":    {f.ETag(), string(part), 0},
		"another version":     {`"v0"`, string(part), 1},
		"all of it and more":  {f.ETag(), large, 1},
		"nothing":             {"", "", 0},
		"all but a last byte": {f.ETag(), large[:len(large)-1], 0},
	} {
		sink := &memorySink{}
		sink.WriteString(c.part)
		from := Resume{Bytes: int64(len(c.part)), ETag: c.etag, CRC: UpdateChecksum(0, []byte(c.part))}
		_, err := newClient(t, s, time.Minute).Get(t.Context(), "/x", sink, from, nil)
		require.NoError(t, err, name)
		assert.Equal(t, large, sink.String(), name)
		assert.Equal(t, c.restarts, sink.restarts, name)
	}
}

func TestGet_RefusesContentItCannotVerify(t *testing.T) {
	for name, fault := range map[string]clienttest.Fault{
		"a wrong bit": {FlipBit: true}, "no checksum": {OmitChecksum: true},
	} {
		s := clienttest.New(t)
		s.Store("/x", "hello")
		failing(s, http.MethodGet, fault)
		_, err := newClient(t, s, time.Minute).Get(t.Context(), "/x", &memorySink{}, Resume{}, nil)
		assert.Equal(t, model.CodeCorrupt, model.CodeOf(err), name)
	}
}

func TestGet_EndsWhenTheTargetCannotBeWritten(t *testing.T) {
	s := clienttest.New(t)
	s.Store("/x", "hello")
	_, err := newClient(t, s, time.Minute).Get(t.Context(), "/x", &fullSink{}, Resume{}, nil)
	require.Error(t, err)
	assert.Equal(t, "get /x: no space left on device", Message(err))
	assert.Equal(t, 1, s.Count("GET"))
}
