package membership

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/master/mastertest"
	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
)

const rigInterval = 300 * time.Millisecond

// rig is a membership in a simulated world.
type rig struct {
	*mastertest.Rig
	cfg Config
}

func newRig(t *testing.T, workers int) *rig {
	return &rig{Rig: mastertest.New(t, workers), cfg: Config{
		Term: mastertest.Term, Generation: mastertest.Generation, RaftID: 1,
		HeartbeatInterval: rigInterval, BrakeShare: 0.3,
	}}
}

// begin spawns the actor that is tested; the coordinator is played.
func (r *rig) begin() {
	r.Spawn("m", messages.CoordinatorPath, r.Coordinator)
	r.Start("m", messages.MembershipPath, func() runtime.Actor { return New(r.cfg) })
	r.World.Run(rigInterval) // it has looked at the catalog and at the log
	require.Empty(r.T, r.Logged)
}

// registrations are those that were logged.
func (r *rig) registrations() (out []*messages.RegisterWorker) {
	for _, cmd := range r.Logged {
		if reg := cmd.GetRegisterWorker(); reg != nil {
			out = append(out, reg)
		}
	}
	return out
}

// process is a fake process that claims to be a node. Each has a separate address.
type process struct {
	rig      *rig
	node     string // what it says
	address  string
	number   uint64 // of its start
	boot     uint64
	silent   bool // does not say that it is there
	received []any
}

// process boots one at an address.
func (r *rig) process(address, node string, incarnation, boot uint64) *process {
	p := &process{rig: r, node: node, address: address, number: incarnation, boot: boot}
	r.Spawn(address, messages.MemberPath, func(ctx *runtime.Context, msg any) {
		switch m := msg.(type) {
		case *messages.AreYouThere:
			p.received = append(p.received, m)
			if !p.silent {
				ctx.Reply(&messages.IAmHere{
					Header: messages.ReplyHeader(m.Header), Node: node, Incarnation: incarnation, Boot: boot,
				})
			}
		case *messages.HeartbeatAck, *messages.GreetReply, *messages.MasterReady:
			p.received = append(p.received, m)
		}
	})
	return p
}

func (p *process) row() *messages.WorkerRow {
	return &messages.WorkerRow{
		Address: p.address, DiskType: "ssd", Incarnation: p.number, RaftId: p.rig.Row(p.node).GetRaftId(),
	}
}

func (p *process) send(path string, msg proto.Message) {
	host := p.rig.World.Node(model.NodeID(p.address)).Runtime().(runtime.Host)
	host.System().Root.RequestWithCustomSender(host.Peer("m", path), msg, host.Local(messages.MemberPath))
}

// beat sends a heartbeat.
func (p *process) beat() {
	p.send(messages.MembershipPath, &messages.Heartbeat{
		Header: &messages.Header{}, Node: p.node, Incarnation: p.number, Boot: p.boot, Address: p.address,
		Worker:   p.row(),
		Capacity: &messages.CapacityReport{Disk: p.node, TotalBytes: 100, FreeBytes: 50}, ClusterId: "c",
	})
}

// greet asks to be taken in.
func (p *process) greet() {
	row := p.row()
	if row.RaftId == 0 {
		row.RaftId = p.boot
	}
	p.send(messages.MembershipPath, &messages.Greet{
		Header: &messages.Header{}, Node: p.node, Incarnation: p.number, Boot: p.boot, Address: p.address,
		RaftId: row.RaftId, Worker: row,
	})
}

// newest is the last message of a type that was heard.
func newest[M any](p *process) (m M, ok bool) {
	for _, h := range p.received {
		if x, is := h.(M); is {
			m, ok = x, true
		}
	}
	return m, ok
}
