package cas

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/internal/data/xet"
	"tiercel/internal/data/xet/wire"
)

func TestSendShard_KeepsTheClientWaitingAndEndsWithAValidShard(t *testing.T) {
	offered := wire.AppendXorb(nil, wire.Hash{1}, []wire.Chunk{{Bytes: 1}})
	for _, failure := range []error{nil, xet.ErrUnknownChunk} {
		var out bytes.Buffer
		ticks := make(chan time.Time)
		err := sendShard(t.Context(), bufio.NewWriter(&out), ticks, func(context.Context) ([][]byte, error) {
			ticks <- time.Time{}
			return [][]byte{offered}, failure
		})
		assert.Equal(t, failure, err)
		body := int64(out.Len() - wire.TailBytes)
		assert.Equal(t, wire.AppendTail(nil, body), out.Bytes()[body:])
		shard, err := wire.ReadShard(&out, func(int64) error { return nil })
		require.NoError(t, err)
		assert.Contains(t, shard.Xorbs, wire.Hash{1})
		assert.Len(t, shard.Xorbs, 3)
	}
}

func TestSendEvents_SendsHeartbeatsAndCancelsTheWorkOfAClientThatLeft(t *testing.T) {
	from, to := io.Pipe()
	ticks := make(chan time.Time, 2)
	ticks <- time.Time{}
	ticks <- time.Time{}
	go func() {
		line, _ := bufio.NewReader(from).ReadString('\n')
		assert.JSONEq(t, `{"type":"validating","verified":0,"total":1}`, line)
		from.Close()
	}()
	sendEvents(t.Context(), bufio.NewWriter(to), ticks, func(ctx context.Context) error {
		<-ctx.Done()
		return ctx.Err()
	})

	var out bytes.Buffer
	sendEvents(t.Context(), bufio.NewWriter(&out), nil, func(context.Context) error {
		return model.Errorf(model.CodeInvalidArgument, "push", "no")
	})
	assert.JSONEq(t, `{"type":"error","message":"no","retryable":false}`, out.String())
}
