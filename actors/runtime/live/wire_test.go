package live_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"tiercel/actors/runtime"
	"tiercel/actors/runtime/live"
	"tiercel/cluster/model"
	"tiercel/messages"
)

func lengths(head, payload int) []byte {
	return binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(nil, uint32(head)), uint32(payload))
}

// onLane opens a lane, sends first and then a message to the actor "sink", and waits until the node has closed it.
func onLane(t *testing.T, n *live.Node, secret credentials.TransportCredentials, format uint32, first []byte) {
	raw, err := net.Dial("tcp", n.Address())
	require.NoError(t, err)
	defer raw.Close()
	require.NoError(t, raw.SetDeadline(time.Now().Add(waitTimeout)))
	conn, _, err := secret.ClientHandshake(t.Context(), n.Address(), raw)
	require.NoError(t, err)
	payload := encode(t, &messages.Stat{Path: "in"})
	head := encode(t, &messages.BulkFrame{
		Target: "sink", Envelope: &messages.Envelope{Type: "tiercel.v1.Stat", Origin: "n-evil", Incarnation: 1},
	})
	_, _ = conn.Write(slices.Concat(fmt.Appendln(nil, "BULK", format, "evil:1"), first,
		lengths(len(head), len(payload)), head, payload))
	_ = raw.(*net.TCPConn).CloseWrite()
	_, err = io.Copy(io.Discard, conn)
	require.NotErrorIs(t, err, os.ErrDeadlineExceeded)
}

func TestLane_AnotherFormatOrAMalformedFrameEndsTheConnection(t *testing.T) {
	n, plain := start(t, live.Config{Node: "n-a", RPC: "127.0.0.1:0"}), insecure.NewCredentials()
	var received counting
	spawn(t, n, "sink", received.producer())
	onLane(t, n, plain, model.PeerFormat.Newest+1, nil)
	for _, first := range [][]byte{lengths(1<<30, 0), lengths(0, 1<<30), lengths(0, 1), append(lengths(1, 0), 0xff)} {
		onLane(t, n, plain, model.PeerFormat.Newest, first)
	}
	assert.EqualValues(t, 5, n.Stats().RefusedFrames)
	assert.Zero(t, received.words.Load())
	onLane(t, n, plain, model.PeerFormat.Newest, nil)
	eventually(t, func() bool { return received.words.Load() == 1 })
}

func TestLane_ABodyIsReusedOnlyAfterItWasSent(t *testing.T) {
	for _, config := range []live.Config{{}, {TLS: fixed(authority(t))}} {
		config.Node, config.RPC = "n-a", "127.0.0.1:0"
		a := start(t, config)
		config.Node = "n-b"
		b := start(t, config)
		introduce(a, b)
		var received atomic.Int64
		spawn(t, b, "sink", always(func(_ *runtime.Context, msg any) {
			if m, ok := msg.(*messages.ReadExtentReply); ok {
				assert.Equal(t, 300_000, bytes.Count(m.Body, []byte{byte(m.Part)}))
				received.Add(1)
			}
		}))
		for i := range 100 {
			body := append(runtime.PooledPayload(300_000), bytes.Repeat([]byte{byte(i)}, 300_000)...)
			a.SendBulk(a.Peer("n-b", "sink"), nil, &messages.ReadExtentReply{Body: body, Part: uint32(i)})
		}
		eventually(t, func() bool { return received.Load() == 100 })
	}
}
