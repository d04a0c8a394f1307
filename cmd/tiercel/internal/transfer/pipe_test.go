package transfer

import (
	"bytes"
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	tiercel "tiercel/clients/go"
)

func TestPipe_SendsALittleWhileItsSourcePauses(t *testing.T) {
	r, w := io.Pipe()
	p := newPipe(t.Context(), r)
	p.quiet = time.Millisecond
	first, last := bytes.Repeat([]byte("0123456789abcde\n"), 6<<16), []byte("the end")
	go func() { _, _ = w.Write(first) }()

	body, err := p.open()
	require.NoError(t, err)
	var got bytes.Buffer
	_, err = io.CopyN(&got, body, int64(len(first))-pipeReserve)
	require.NoError(t, err)
	for range 100 { // the source pauses, and each read still brings something, but not much
		n, err := body.Read(make([]byte, 1))
		require.NoError(t, err)
		require.Equal(t, 1, n)
	}
	assert.False(t, p.spent())
	body, err = p.open()
	require.NoError(t, err, "all of it is still there, so an upload can begin anew")
	go func() { _, _ = w.Write(last); _ = w.Close() }()
	content, err := io.ReadAll(body)
	require.NoError(t, err)
	assert.True(t, bytes.Equal(append(first, last...), content))
}

func TestPipe_HoldsNoMoreThanItsWindow(t *testing.T) {
	content := bytes.Repeat([]byte("0123456789abcdef"), 5<<19) // 40 MiB
	p := newPipe(t.Context(), bytes.NewReader(content))
	body, err := p.open()
	require.NoError(t, err)
	got, err := io.ReadAll(body)
	require.NoError(t, err)
	assert.True(t, bytes.Equal(content, got))
	assert.LessOrEqual(t, len(p.window), pipeWindow)
	_, err = p.open()
	assert.ErrorIs(t, err, tiercel.ErrReadOnce)
}

func TestPipe_AnInterruptionEndsAReadOfASilentSource(t *testing.T) {
	r, w := io.Pipe()
	ctx, cancel := context.WithCancel(t.Context())
	p := newPipe(ctx, r)
	p.quiet = time.Hour
	body, err := p.open()
	require.NoError(t, err)
	_, err = w.Write([]byte("some of it"))
	require.NoError(t, err)
	cancel()
	_, err = io.ReadAll(body)
	require.ErrorIs(t, err, context.Canceled)
	require.NoError(t, w.Close()) // the same Ctrl-C ends what feeds the pipe
	_, err = body.Read(make([]byte, 1))
	assert.ErrorIs(t, err, context.Canceled, "never the end of a file")
}

func TestConfirmedEnd_AnInterruptionRightAfterTheEndWins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		all, err := io.ReadAll(confirmedEnd{ctx, strings.NewReader("all of it")})
		require.NoError(t, err)
		assert.Equal(t, "all of it", string(all))

		time.AfterFunc(signalDelay/2, cancel)
		_, err = io.ReadAll(confirmedEnd{ctx, strings.NewReader("some of it")})
		assert.ErrorIs(t, err, context.Canceled)
	})
}

func TestReadHead_GivesUpWithASilentSource(t *testing.T) {
	r, _ := io.Pipe()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := readHead(ctx, r, 10)
	assert.ErrorIs(t, err, context.Canceled)
}
