package live_test

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime/live"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// securedPair is two connected nodes. The certificate of b counts on a as bound to the node in bound.
type securedPair struct {
	a, b      *live.Node
	bound     atomic.Value
	withdrawn atomic.Bool
	halted    atomic.Pointer[error]
	received  counting // by a
	ofA, ofB  fence
}

// fence implements live.Fence.
type fence struct{ generation atomic.Uint64 }

func (f *fence) Generation() *messages.Superseded {
	return &messages.Superseded{ClusterId: "c-1", Generation: f.generation.Load(), Fork: "t-1"}
}

func (*fence) Supersede(by *messages.Superseded) error { return errors.New("superseded by " + by.Fork) }

func startSecured(t *testing.T, bound model.NodeID) *securedPair {
	p, shared := &securedPair{}, authority(t)
	checking := shared.Clone()
	checking.VerifyConnection = func(tls.ConnectionState) error {
		if p.withdrawn.Load() {
			return errors.New("withdrawn")
		}
		return nil
	}
	p.bound.Store(model.NodeID("n-a"))
	p.a = start(t, live.Config{
		Node: "n-a", RPC: "127.0.0.1:0", TLS: fixed(checking), Fence: &p.ofA,
		NodeOf: func(*x509.Certificate) model.NodeID { return p.bound.Load().(model.NodeID) },
	})
	p.bound.Store(bound)
	p.b = start(t, live.Config{
		Node: "n-b", RPC: "127.0.0.1:0", TLS: fixed(shared), OnHalt: func(err error) { p.halted.Store(&err) },
		Fence: &p.ofB,
	})
	introduce(p.a, p.b)
	spawn(t, p.a, "sink", p.received.producer())
	return p
}

func TestTLS_IdleConnectionsEndWhenThePeerIsNoLongerTrusted(t *testing.T) {
	for name, end := range map[string]func(*securedPair){
		"withdrawn": func(p *securedPair) { p.withdrawn.Store(true) },
		"removed":   func(p *securedPair) { p.a.Exclude("n-b") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := startSecured(t, "n-b")
			for from, to := range map[*live.Node]model.NodeID{p.a: "n-b", p.b: "n-a"} {
				send(from, from.Peer(to, "sink"), "hello")
				from.SendBulk(from.Peer(to, "sink"), nil, &messages.Stat{})
			}
			up := func() [4]bool {
				return [4]bool{p.a.Connected("n-b"), p.b.Connected("n-a"), p.a.BulkUp(p.b.Address()),
					p.b.BulkUp(p.a.Address())}
			}
			eventually(t, func() bool { return up() == [4]bool{true, true, true, true} })
			end(p)
			eventually(t, func() bool { return up() == [4]bool{} })
		})
	}
}

func TestTLS_ARemovedNodeIsNotHeardAndLearnsWhy(t *testing.T) {
	for _, bound := range []model.NodeID{"n-b", ""} {
		p := startSecured(t, bound)
		p.a.Exclude("n-b")
		eventually(t, func() bool {
			p.b.SendBulk(p.b.Peer("n-a", "sink"), nil, &messages.Stat{})
			send(p.b, p.b.Peer("n-a", "sink"), "hello")
			return p.halted.Load() != nil
		})
		require.ErrorContains(t, *p.halted.Load(), "permanently removed")
		assert.Zero(t, p.received.words.Load())
	}
}

func TestTLS_ARejectionIsIgnoredFromAnOlderGenerationAndFencesFromANewerOne(t *testing.T) {
	for _, bound := range []model.NodeID{"n-b", ""} {
		p := startSecured(t, bound)
		p.ofB.generation.Store(1)
		p.a.Exclude("n-b")
		halts := func() bool {
			send(p.b, p.b.Peer("n-a", "sink"), "hello")
			return p.halted.Load() != nil
		}
		eventually(t, func() bool { return halts() || p.b.Stats().LinksLost >= 3 })
		require.Nil(t, p.halted.Load())
		p.ofA.generation.Store(2)
		eventually(t, halts)
		require.EqualError(t, *p.halted.Load(), "superseded by t-1")
		assert.Zero(t, p.received.words.Load())
	}
}

func TestTLS_ABoundCertificateCannotSpeakAsAnotherNode(t *testing.T) {
	for msg, bound := range map[proto.Message]model.NodeID{
		&messages.Stat{}:                                            "n-c",
		&messages.Greet{Node: "n-c"}:                                "n-b",
		&messages.Heartbeat{Node: "n-c"}:                            "n-b",
		&messages.CallNode{Header: &messages.Header{Origin: "n-c"}}: "n-b",
	} {
		p := startSecured(t, bound)
		p.b.System().Root.Send(p.b.Peer("n-a", "sink"), msg)
		p.b.SendBulk(p.b.Peer("n-a", "sink"), nil, msg)
		eventually(t, func() bool { return p.a.Stats().RefusedFrames == 2 })
		assert.Zero(t, p.received.words.Load())
	}
}
