package member

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/network"
	"tiercel/messages"
)

// linkTest is a transfer that this node times for the master.
type linkTest struct {
	master, peer *actor.PID
	since        time.Time
	reply        *messages.TestLinkReply
}

type linkTestDue struct{ request uint64 }

func (m *Member) onTestLink(ctx *runtime.Context, order *messages.TestLink) {
	request := ctx.Rand()
	peer := ctx.Runtime().Peer(model.NodeID(order.To), messages.MemberPath)
	m.linkTests[request] = &linkTest{ctx.Sender(), peer, ctx.Now(), &messages.TestLinkReply{Number: order.Number}}
	ctx.RequestBulk(peer,
		&messages.Padding{Header: &messages.Header{Request: request}, Bytes: make([]byte, network.TestBytes)})
	ctx.After(network.TestLimit, linkTestDue{request})
}

// onProgress records that a test's transfer is advancing. If the test then times out, the master can tell a slow link
// from an unreachable peer.
func (m *Member) onProgress(p *messages.Progress) {
	for _, request := range p.Requests {
		if t := m.linkTests[request]; t != nil {
			t.reply.Reached = true
		}
	}
}

// endLinkTest reports a test to the master, when the peer has replied or the time is over, whichever comes first. A
// test that has timed out has no rate, and its transfer is cancelled so that it stops loading the link.
func (m *Member) endLinkTest(ctx *runtime.Context, request uint64, arrived bool) {
	t := m.linkTests[request]
	if t == nil {
		return
	}
	delete(m.linkTests, request)
	if arrived {
		took := max(ctx.Now().Sub(t.since), time.Microsecond)
		t.reply.Reached = true
		t.reply.BytesPerSecond = uint64(network.TestBytes / took.Seconds())
	} else {
		ctx.Cancel(t.peer, request)
	}
	ctx.Send(t.master, t.reply)
}
