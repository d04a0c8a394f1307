package master

import (
	"fmt"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/actors/runtime/sim"
	"tiercel/cluster/model"
	"tiercel/cluster/upgrade"
	"tiercel/messages"
	"tiercel/store/volume"
)

const (
	greetAgain         = 500 * time.Millisecond // as a real member
	reportEvery        = time.Second            // of the disk, as a real worker
	diskBytes          = 4 << 40
	volumeStart        = volume.DataStart // where an empty volume ends
	reportPage         = 2000             // as a real worker
	copyBytesPerSecond = 100 << 20        // that one worker receives or verifies
)

// worker is a stub of a worker. It has no actors and stores no data; endpoints answer the master's messages.
type worker struct {
	swarm    *swarm
	node     *sim.Node
	number   int
	raftID   uint64
	cluster  string // that took it in
	accepted bool
	dead     bool
	beats    uint64
	lastBeat time.Time
	master   *actor.PID // receives the disk reports
	disks    []*disk    // the data directory is the first
}

// loadedCopy is a copy of a preloaded volume.
type loadedCopy struct{ volume, replicaGen uint64 }

// swarm is all simulated workers of a run.
type swarm struct {
	world     *sim.World
	master    model.NodeID
	interval  time.Duration
	workers   []*worker
	accepted  int
	usedBytes uint64 // of each disk
	disksEach int    // as Options.Disks
}

// add boots one worker; it does nothing until it is told to join.
func (s *swarm) add() *worker {
	// The lowest bit keeps the Raft id from being 0, which means none.
	w := &worker{swarm: s, number: len(s.workers) + 1, raftID: s.world.Rand().Uint64() | 1}
	s.workers = append(s.workers, w)
	w.node = s.world.Client(fmt.Sprintf("w-%05d", w.number))
	registry := w.host().System().ProcessRegistry
	registry.Add(endpoint(w.member), messages.MemberPath)
	for i := range 1 + s.disksEach {
		d := &disk{worker: w, id: string(w.node.ID()), copying: make(map[uint64]bool)}
		if i > 0 {
			d.id += fmt.Sprintf(".%08x", i)
		}
		w.disks = append(w.disks, d)
		registry.Add(endpoint(d.orders), messages.DiskPath(d.id))
	}
	registry.Add(endpoint(w.gateway), messages.GatewayPath)
	return w
}

func (w *worker) host() runtime.Host { return w.node.Runtime().(runtime.Host) }

// endpoint is a process that hands each message from another node to a function.
type endpoint func(sender *actor.PID, e *messages.Envelope)

// SendUserMessage implements actor.Process.
func (f endpoint) SendUserMessage(_ *actor.PID, message any) {
	_, msg, sender := actor.UnwrapEnvelope(message)
	if e, ok := msg.(*messages.Envelope); ok {
		f(sender, e)
	}
}

// SendSystemMessage implements actor.Process.
func (f endpoint) SendSystemMessage(*actor.PID, any) {}

// Stop implements actor.Process.
func (f endpoint) Stop(*actor.PID) {}

// decode reads what an envelope holds; our own encoder wrote it.
func decode[T proto.Message](e *messages.Envelope, m T) T {
	if err := proto.Unmarshal(e.GetPayload(), m); err != nil {
		panic("bench: a message cannot be decoded again: " + err.Error())
	}
	return m
}

func nameOf(m proto.Message) string { return string(m.ProtoReflect().Descriptor().FullName()) }

var (
	heartbeatName     = nameOf(&messages.Heartbeat{})
	greetReplyName    = nameOf(&messages.GreetReply{})
	areYouThereName   = nameOf(&messages.AreYouThere{})
	reportVolumesName = nameOf(&messages.ReportVolumes{})
	openVolumeName    = nameOf(&messages.OpenVolume{})
	fenceVolumeName   = nameOf(&messages.FenceVolume{})
	settleVolumeName  = nameOf(&messages.SettleVolume{})
	masterReadyName   = nameOf(&messages.MasterReady{})
	dropCopyName      = nameOf(&messages.DropCopy{})
	verifyCopyName    = nameOf(&messages.VerifyCopy{})
	listPinsName      = nameOf(&messages.ListPins{})
)

// send is a message of this worker, from one of its addresses.
func (w *worker) send(from string, to *actor.PID, msg proto.Message) {
	h := w.host()
	h.System().Root.RequestWithCustomSender(to, msg, h.Local(from))
}

func (w *worker) peer(path string) *actor.PID { return w.host().Peer(w.swarm.master, path) }

// join greets the master until it is taken in.
func (w *worker) join() {
	if w.accepted || w.dead {
		return
	}
	w.send(messages.MemberPath, w.peer(messages.MembershipPath), &messages.Greet{
		Header: &messages.Header{}, Node: string(w.node.ID()), Incarnation: 1, Address: string(w.node.ID()),
		// Boot is a random number that identifies a process. A stub never restarts, so its Raft id will do.
		RaftId: w.raftID, Boot: w.raftID, Worker: w.row(),
	})
	w.host().StartTimer(greetAgain, w.join)
}

func (w *worker) row() *messages.WorkerRow {
	return &messages.WorkerRow{
		Address: string(w.node.ID()), DiskType: "hdd", Dc: "dc-1", Rack: fmt.Sprintf("rack-%d", w.number%100),
		Host:    fmt.Sprintf("host-%05d", w.number),
		Version: "bench", Incarnation: 1, RaftId: w.raftID, MaxClusterVersion: upgrade.Newest,
		MetadataOnly: len(w.disks) > 1,
	}
}

// member handles the messages for a node's member actor.
func (w *worker) member(sender *actor.PID, e *messages.Envelope) {
	switch e.GetType() {
	case greetReplyName:
		reply := decode(e, &messages.GreetReply{})
		if w.accepted || !reply.Accepted {
			return
		}
		w.accepted = true
		w.cluster = reply.ClusterId
		w.swarm.accepted++
		// Real workers do not send their heartbeats in step.
		phase := time.Duration(w.swarm.world.Rand().Int64N(int64(w.swarm.interval)))
		w.host().StartTimer(phase, w.beat)
	case masterReadyName:
		if w.number > 1 {
			return // one worker listens for all
		}
		if m := decode(e, &messages.MasterReady{}); m.Ready {
			w.swarm.master = model.NodeID(m.Node)
		}
	case areYouThereName:
		req := decode(e, &messages.AreYouThere{})
		w.send(messages.MemberPath, sender, &messages.IAmHere{
			Header: messages.ReplyHeader(req.Header), Node: string(w.node.ID()), Incarnation: 1, Boot: w.raftID,
		})
	}
}

// gateway handles the messages for a node's gateway actor. It has no readers, and so no pins.
func (w *worker) gateway(sender *actor.PID, e *messages.Envelope) {
	if !w.dead && e.GetType() == listPinsName {
		w.send(messages.GatewayPath, sender, &messages.ListPinsReply{
			Header: messages.ReplyHeader(decode(e, &messages.ListPins{}).Header), Node: string(w.node.ID()),
		})
	}
}

// beat sends one heartbeat and sets the clock for the next.
func (w *worker) beat() {
	if w.dead {
		return
	}
	w.beats++
	w.lastBeat = w.swarm.world.Now()
	w.send(messages.MemberPath, w.peer(messages.MembershipPath), w.heartbeat(w.beats))
	w.host().StartTimer(w.swarm.interval, w.beat)
}

func (w *worker) heartbeat(number uint64) *messages.Heartbeat {
	r := w.reports()
	return &messages.Heartbeat{
		Header: &messages.Header{}, Node: string(w.node.ID()), Incarnation: 1, Boot: w.raftID,
		Address:  string(w.node.ID()),
		Capacity: r.DataDir, Disks: r.Disks,
		Worker: w.row(), Latency: w.latencies(), Sequence: number, ClusterId: w.cluster,
	}
}

// latencies are those of a few peers, as pings have measured them.
func (w *worker) latencies() []*messages.PeerLatency {
	out := make([]*messages.PeerLatency, 0, 8)
	for i := range 8 {
		out = append(out, &messages.PeerLatency{Node: fmt.Sprintf("w-%05d", w.number+i+1), Micros: int64(200 + 10*i)})
	}
	return out
}

// reports returns the reports of all disks.
func (w *worker) reports() *messages.WorkerReport {
	m := &messages.WorkerReport{DataDir: w.disks[0].capacity(), Incarnation: 1}
	for _, d := range w.disks[1:] {
		m.Disks = append(m.Disks, d.capacity())
	}
	return m
}

// report sends a disk report to the master.
func (w *worker) report() {
	if w.dead {
		return
	}
	w.host().System().Root.Send(w.master, w.reports())
	w.host().StartTimer(reportEvery, w.report)
}
