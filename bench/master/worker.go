package master

import (
	"cmp"
	"fmt"
	"slices"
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

// worker is a stub of a worker. It has no actors and stores no data; three endpoints answer the master's messages.
type worker struct {
	swarm     *swarm
	node      *sim.Node
	number    int
	raftID    uint64
	cluster   string // that took it in
	accepted  bool
	dead      bool
	beats     uint64
	lastBeat  time.Time
	master    *actor.PID                        // receives the disk reports
	copies    map[uint64]*messages.VolumeReport // by volume, as a real worker would report them
	loaded    []loadedCopy                      // further copies, by volume
	copying   map[uint64]bool                   // by volume
	busyUntil time.Duration                     // when the last of those is complete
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
}

// add boots one worker; it does nothing until it is told to join.
func (s *swarm) add() *worker {
	w := &worker{swarm: s, number: len(s.workers) + 1, raftID: s.world.Rand().Uint64() | 1}
	w.copying = make(map[uint64]bool)
	s.workers = append(s.workers, w)
	w.node = s.world.Client(fmt.Sprintf("w-%05d", w.number))
	registry := w.host().System().ProcessRegistry
	registry.Add(endpoint(w.member), messages.MemberPath)
	registry.Add(endpoint(w.orders), messages.DiskPath(string(w.node.ID())))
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
		RaftId: w.raftID, Boot: w.raftID, Worker: w.row(),
	})
	w.host().StartTimer(greetAgain, w.join)
}

func (w *worker) row() *messages.WorkerRow {
	return &messages.WorkerRow{
		Address: string(w.node.ID()), DiskType: "hdd", Dc: "dc-1", Rack: fmt.Sprintf("rack-%d", w.number%100),
		Host:    fmt.Sprintf("host-%05d", w.number),
		Version: "bench", Incarnation: 1, RaftId: w.raftID, MaxClusterVersion: upgrade.Newest,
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
		w.accepted, w.cluster = true, reply.ClusterId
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
	return &messages.Heartbeat{
		Header: &messages.Header{}, Node: string(w.node.ID()), Incarnation: 1, Boot: w.raftID,
		Address:  string(w.node.ID()),
		Capacity: w.capacity(), Worker: w.row(), Latency: w.latencies(), Sequence: number, ClusterId: w.cluster,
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

func (w *worker) capacity() *messages.CapacityReport {
	free := diskBytes - w.swarm.usedBytes
	return &messages.CapacityReport{
		Disk: string(w.node.ID()), TotalBytes: diskBytes, FreeBytes: free, UsedBytes: w.swarm.usedBytes,
		DiskType: "hdd", AcceptsWrites: true, WritableBytes: free, IoLoad: 0.1, IoLoadKnown: true,
	}
}

// report sends a disk report to the master.
func (w *worker) report() {
	if w.dead {
		return
	}
	w.host().System().Root.Send(w.master, &messages.WorkerReport{DataDir: w.capacity()})
	w.host().StartTimer(reportEvery, w.report)
}

// orders handles the messages for a node's worker actor.
func (w *worker) orders(sender *actor.PID, e *messages.Envelope) {
	if w.dead {
		return
	}
	node := string(w.node.ID())
	switch e.GetType() {
	case reportVolumesName:
		w.send(messages.DiskPath(string(w.node.ID())), sender, w.volumes(decode(e, &messages.ReportVolumes{})))
		if w.master == nil {
			w.host().StartTimer(time.Duration(w.swarm.world.Rand().Int64N(int64(reportEvery))), w.report)
		}
		w.master = actor.NewPID(sender.Address, messages.CoordinatorPath)
	case openVolumeName:
		m := decode(e, &messages.OpenVolume{})
		w.keep(&messages.VolumeReport{
			Volume: m.Volume, Tier: m.Tier, Generation: m.Generation, ReplicaGen: m.ReplicaGen, End: volumeStart,
			Watermark: volumeStart, Writable: true,
		})
		w.send(messages.DiskPath(string(w.node.ID())), sender, &messages.OpenVolumeReply{
			Header: messages.ReplyHeader(m.Header), Volume: m.Volume, Generation: m.Generation, Disk: node,
		})
	case fenceVolumeName:
		m := decode(e, &messages.FenceVolume{})
		if c := w.copies[m.Volume]; c != nil {
			c.Writable, c.Fenced, c.Sealed = false, true, true
		}
		w.send(messages.DiskPath(string(w.node.ID())), sender, &messages.FenceVolumeReply{
			Header: messages.ReplyHeader(m.Header), Volume: m.Volume, Generation: m.Generation, Disk: node,
			Watermark: volumeStart, Digest: []byte("empty"),
		})
	case settleVolumeName:
		w.settle(sender, decode(e, &messages.SettleVolume{}))
	case verifyCopyName:
		m := decode(e, &messages.VerifyCopy{})
		w.useDisk(m.Volume, m.SealedEnd, func() {
			w.send(messages.DiskPath(string(w.node.ID())), sender, &messages.VerifyCopyReply{
				Header: messages.ReplyHeader(m.Header), Volume: m.Volume, ReplicaGen: m.ReplicaGen, Disk: node,
			})
		})
	case dropCopyName:
		m := decode(e, &messages.DropCopy{})
		delete(w.copies, m.Volume)
		w.send(messages.DiskPath(string(w.node.ID())), sender, &messages.DropCopyReply{
			Header: messages.ReplyHeader(m.Header), Volume: m.Volume, ReplicaGen: m.ReplicaGen, Disk: node,
		})
	}
}

// volumes returns the requested copies, or else one page of all copies.
func (w *worker) volumes(req *messages.ReportVolumes) *messages.ReportVolumesReply {
	r := &messages.ReportVolumesReply{
		Header: messages.ReplyHeader(req.Header), Disk: string(w.node.ID()), Incarnation: 1, Capacity: w.capacity(),
	}
	for id, c := range w.copies { // sorted below
		if len(req.Volumes) == 0 && id > req.After || slices.Contains(req.Volumes, id) {
			r.Volumes = append(r.Volumes, c)
		}
	}
	for i := 0; i < len(w.loaded) && len(req.Volumes) == 0; i++ {
		if c := w.loaded[i]; c.volume > req.After {
			r.Volumes = append(r.Volumes, &messages.VolumeReport{
				Volume: c.volume, Tier: 1, Generation: 1, ReplicaGen: c.replicaGen, End: volumeBytes,
				Watermark: volumeBytes, Fenced: true, Sealed: true,
			})
		}
	}
	slices.SortFunc(r.Volumes, func(a, b *messages.VolumeReport) int { return cmp.Compare(a.Volume, b.Volume) })
	r.Volumes, r.More = r.Volumes[:min(len(r.Volumes), reportPage)], len(r.Volumes) > reportPage
	return r
}

// settle completes a copy. Only the copy of a job takes time.
func (w *worker) settle(sender *actor.PID, m *messages.SettleVolume) {
	done := func() {
		w.keep(&messages.VolumeReport{
			Volume: m.Volume, Tier: m.Tier, Generation: m.Generation, ReplicaGen: m.ReplicaGen, End: m.SealedEnd,
			Watermark: m.SealedEnd, Fenced: true, Sealed: true,
		})
		digest := m.Digest
		if len(digest) == 0 {
			digest = []byte("empty")
		}
		w.send(messages.DiskPath(string(w.node.ID())), sender, &messages.SettleVolumeReply{
			Header: messages.ReplyHeader(m.Header), Volume: m.Volume, Generation: m.Generation,
			ReplicaGen: m.ReplicaGen, Disk: string(w.node.ID()), End: m.SealedEnd, Digest: digest,
		})
	}
	if m.Job == 0 || w.copies[m.Volume] != nil {
		done()
	} else {
		w.useDisk(m.Volume, m.SealedEnd, done)
	}
}

// useDisk calls done when a copy has been written or read. Copies share copyBytesPerSecond, one after the other. A
// repeated order for the same volume is ignored.
func (w *worker) useDisk(volume, bytes uint64, done func()) {
	if w.copying[volume] {
		return
	}
	w.copying[volume] = true
	now := w.swarm.world.Elapsed()
	w.busyUntil = max(w.busyUntil, now) + time.Duration(bytes)*time.Second/copyBytesPerSecond
	w.host().StartTimer(w.busyUntil-now, func() {
		delete(w.copying, volume)
		done()
	})
}

func (w *worker) keep(copy *messages.VolumeReport) {
	if w.copies == nil {
		w.copies = make(map[uint64]*messages.VolumeReport)
	}
	w.copies[copy.Volume] = copy
}
