package live_test

import (
	"net"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
	"tiercel/actors/runtime/live"
	"tiercel/messages"
)

func TestNetwork_APeerThatSpeaksAndCannotBeReachedIsNamed(t *testing.T) {
	t.Parallel()
	unused, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	nobody := unused.Addr().String()
	require.NoError(t, unused.Close())

	a := start(t, live.Config{Node: "n-a", RPC: "127.0.0.1:0"})
	b := start(t, live.Config{Node: "n-b", RPC: "127.0.0.1:0", Advertise: nobody})
	introduce(a, b)
	spawn(t, a, "echo", always(func(ctx *runtime.Context, msg any) {
		if m, ok := msg.(*messages.Stat); ok {
			ctx.Reply(m)
		}
	}))
	say := func() {
		b.System().Root.RequestWithCustomSender(b.Peer("n-a", "echo"), &messages.Stat{Path: "are you there?"},
			b.System().NewLocalPID("asker"))
	}
	eventually(t, func() bool { say(); return len(a.OneWay()) > 0 })
	assert.Contains(t, a.OneWay()[0], "this node cannot connect to "+nobody+", though the node there speaks to it")
	assert.Empty(t, b.OneWay())
}
