package simtest

import (
	"context"
	"math/rand/v2"
	"regexp"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/pace"
	"tiercel/internal/data/edge"
	"tiercel/internal/data/edge/fetch"
	"tiercel/messages"
)

// drawShrink returns edge.Config.Shrink. In half of the seeds, an extent has 8 or 16 KiB.
func drawShrink(seed uint64, knobs *regexp.Regexp) int {
	if knobs == nil || !knobs.MatchString("edge.Shrink") {
		return 0
	}
	return [...]int{0, 0, 9, 10}[rand.NewPCG(seed, 0x73687269).Uint64()%4]
}

// startEdge configures the edge as a server does, with little memory for bodies.
func (n *siteNode) startEdge(h *host, stepTimeout time.Duration) {
	s, tap := n.site, &edgeTap{coroutines: n.coroutines, node: n, uploads: map[uint64]int64{}}
	n.config = edge.Config{
		Asker: tap, Env: n.coroutines, Node: string(h.name),
		Gateway: n.Local(gatewayPath), Catalog: n.Local(messages.CatalogPath),
		Disk:  func(id string) *actor.PID { return runtime.DiskActor(n, id) },
		Disks: &h.data.Disks, StepTimeout: stepTimeout, Shrink: s.both.shrink,
		BodyCredit: 32 << 20 << (n.Random() % 3),
		Ready:      func() (bool, string) { return h.ready, h.reason },
		Keys:       n.openKeyring(h), Salts: randomReader{s.random},
		PeerGateway: func(node model.NodeID) *actor.PID { return n.Peer(node, gatewayPath) },
		Waits:       func(r pace.Resource, _ time.Duration) { s.count("wait for " + string(r)) },
		StatDirectly: func(m *messages.Stat) *messages.StatReply {
			reply := h.data.Lookups.Stat(m)
			if reply != nil {
				s.count("direct lookup")
			}
			return reply
		},
	}
	if s.both.shrink > 0 { // a small cache, which often evicts
		n.config.Reads = fetch.Config{CacheBytes: 128 << 10, ReadAheadBytes: 4 << 20}
	}
	n.edge = edge.New(n.config)
}

// edgeTap is the Asker of an edge. It counts the paths that the edge takes.
type edgeTap struct {
	*coroutines
	node      *siteNode
	uploads   map[uint64]int64 // bytes in flight, by upload
	partBytes int64            // their sum
}

// pinsLost is the key of a context in which pins have no effect, as for a tenant beyond its allowance.
type pinsLost struct{}

func (t *edgeTap) Ask(ctx context.Context, to *actor.PID, msg messages.Headed) (proto.Message, error) {
	s := t.node.site
	switch m := msg.(type) {
	case *messages.UploadPart:
		defer t.checkPart(m)()
	case *messages.AwaitPart:
		s.count("deferred part")
	case *messages.ReadManifest:
		s.count("manifest read")
	case *messages.DropUpload:
		s.count("upload dropped")
	case *messages.DescribeVolumes:
		if ctx.Value(pinsLost{}) != nil {
			m.Pin = nil
		}
	case *messages.UpdatePin:
		if ctx.Value(pinsLost{}) != nil {
			m.Pin.LeaseMs = 0
		}
	}
	reply, err := t.coroutines.Ask(ctx, to, msg)
	if r, ok := reply.(interface{ GetBodyHeld() bool }); ok && r.GetBodyHeld() {
		s.count("body held")
	}
	return reply, err
}

// AskOwned lets the edge release the content of a reply, as live.Edge does.
func (t *edgeTap) AskOwned(
	ctx context.Context, to *actor.PID, msg messages.Headed,
) (proto.Message, runtime.Payload, error) {
	reply, err := t.Ask(ctx, to, msg)
	read, _ := reply.(*messages.ReadExtentReply)
	body := read.GetBody()
	return reply, body[:len(body):len(body)], err
}
