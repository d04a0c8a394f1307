package request

import (
	"bytes"
	"io"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/httpapi/backend"
	"tiercel/httpapi/connection"
	"tiercel/httpapi/fixtures"
	"tiercel/httpapi/meters"
)

func TestBody_HoldsItsReaderToTheDeclaredLength(t *testing.T) {
	for _, c := range []struct {
		declared int64
		sent     string
		err      error
	}{
		{5, "hello", nil},
		{0, "", nil},
		{-1, "hello", nil},
		{6, "hello", io.ErrUnexpectedEOF},
		{1, "", io.ErrUnexpectedEOF},
	} {
		b := &Body{from: strings.NewReader(c.sent), size: c.declared}
		got, err := io.ReadAll(b)
		assert.Equal(t, c.err, err)
		assert.Equal(t, c.sent, string(got))
		b.Close()
		assert.Equal(t, c.err == nil, b.whole)
		assert.Equal(t, c.err == nil, b.Failure() == nil)
	}
}

func TestHostile_ALargePieceAtOnceIsNotTakenForFraming(t *testing.T) {
	limits := backend.Config{}.WithDefaults()
	own := connection.NewListener(nil, &limits, meters.New(prometheus.NewRegistry()), nil).
		Admit(&fixtures.Recorded{In: bytes.NewReader(make([]byte, 64<<20))})
	b := NewBody(own, 64<<20, own, nil)
	buf := make([]byte, 8<<20)
	for {
		_, err := b.Read(buf)
		if err == io.EOF {
			break
		}
		require.NoError(t, err)
	}
	assert.NoError(t, b.Failure())
}
