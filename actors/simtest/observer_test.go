package simtest

import (
	"path"
	"strings"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/actors/runtime/sim"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/vfs"
)

// observer sees the messages of one process, and checks each action in the turn that takes it. A premature
// acknowledgement or drop thus fails the run even if no later fault turns it into lost data.
type observer struct {
	*host
	members  map[stream][]string     // of the volumes that this process has opened
	schemes  map[stream]model.Scheme // of the same
	orders   map[exchange]receivedOrder
	floors   map[exchange]uint64 // of reads in flight: the newest acknowledged index when each began
	answered uint64              // the highest index of a confirmed StatReply of this process
	logged   [2]uint64           // term and index of the last confirmation that was checked
	critical map[exchange]bool   // commands in flight that a second log must confirm
	pins     pinsWatch
	traffic  trafficWatch

	reads      map[*disk]readMeter
	unarchived []uint64 // log indexes, oldest first
}

// exchange identifies a request and its reply.
type exchange struct {
	server, clientAddress, client, kind string
	request, volume                     uint64 // orders for a volume have no request number
}

func exchangeOf(server, client *actor.PID, m messages.Headed) exchange {
	kind := strings.TrimSuffix(string(proto.MessageName(m).Name()), "Reply")
	x := exchange{server.Id, client.GetAddress(), client.GetId(), kind, m.GetHeader().GetRequest(), 0}
	if order, ok := m.(interface{ GetVolume() uint64 }); ok && x.request == 0 {
		x.volume = order.GetVolume()
	}
	return x
}

// observed turns the observer on for a seed. Scripted stories must ask for it, because they may forge messages.
func observed(p Params) Params {
	if p.Knobs != nil {
		p.observe = observe
	}
	return p
}

func observe(h *host, rt runtime.Runtime) vfs.FS {
	o := newObserver(h)
	sim.Observe(rt, o)
	return o.watchDisk(h.dataDir(), rt.FS())
}

func newObserver(h *host) *observer {
	o := &observer{
		schemes: map[stream]model.Scheme{},
		host:    h, members: map[stream][]string{}, orders: map[exchange]receivedOrder{}, floors: map[exchange]uint64{},
		pins: newPinsWatch(), reads: map[*disk]readMeter{}, traffic: trafficWatch{copies: map[uint64]bool{}},
		critical: map[exchange]bool{},
	}
	h.observeDisk = o.watchDisk
	return o
}

// watchDisk returns the file system of a disk with the checkers of its reads and writes.
func (o *observer) watchDisk(d *disk, fs vfs.FS) vfs.FS {
	meter, ok := o.reads[d]
	if !ok {
		meter = readMeter{bytes: map[string]uint64{}, mustRead: map[uint64]uint64{}}
		o.reads[d] = meter
	}
	meter.FS = screenedDisk{countedDisk{fs, o.story}, o.host}
	return meter
}

// diskOf returns the disk to which an actor belongs. Actors of the whole node belong to the data directory.
func (o *observer) diskOf(pid *actor.PID) *disk {
	below, ok := strings.CutPrefix(pid.Id, messages.WorkerPath+"/disk/")
	if !ok {
		return o.dataDir()
	}
	id, _, _ := strings.Cut(below, "/")
	if d := o.story.diskOf(id); d != nil {
		return d
	}
	o.story.violate("a node has written to a directory that is none of its disks, and uses it as %s", id)
	return o.dataDir()
}

func isVolume(pid *actor.PID) bool { return path.Base(path.Dir(pid.Id)) == "volume" }

// Receiving implements runtime.Tracer.
func (o *observer) Receiving(self, from *actor.PID, msg any) {
	if count := o.story.watch.copies.traffic; count != nil {
		o.traffic.receiving(msg, count)
	}
	if m, ok := msg.(messages.Headed); ok && path.Dir(self.Id) == messages.WorkerPath+"/disk" {
		o.noteOrder(o.diskOf(self), exchangeOf(self, from, m), m)
		o.repeatOrder(self, from, m)
	}
	switch m := msg.(type) {
	case *messages.AppendRecords:
		o.checkBodies(m)
	case *messages.OpenVolume:
		o.members[stream{m.Volume, m.Generation}] = m.Members
		o.schemes[stream{m.Volume, m.Generation}] = model.Scheme(m.Erasure)
	case *messages.ReplicateRecords:
		o.checkReplicated(self, m)
	case *messages.DropCopy:
		o.checkDropCopy(o.diskOf(self), m)
	case *messages.Propose:
		o.checkProposed(m)
		o.checkDropsArchived(m)
	case *messages.Commit:
		o.noteCritical(from, m)
	case *messages.RaftMessages:
		o.noteConfirmed(m)
	case *messages.ChangeVoters:
		o.story.watch.singleLog = o.story.watch.singleLog || len(m.Voters)+len(m.Learners) == 1
	case *messages.ApplyEntries:
		o.noteEntries(m)
	case *messages.VerifyCopy:
		o.noteVerify(o.diskOf(self), m)
	case *messages.Stat:
		o.noteRead(exchangeOf(self, from, m), o.floorOf(m))
	case *messages.ReadIndex:
		o.noteRead(exchangeOf(self, from, m), o.story.watch.acknowledged)
	case *messages.Lookup:
		o.noteRead(exchangeOf(self, from, m), m.MinApplied)
	case *messages.WorkerReport:
		o.noteReport(m)
	case *messages.ListPinsReply:
		o.notePins(m)
	}
}

// Requesting implements runtime.Tracer.
func (o *observer) Requesting(_ *actor.PID, msg proto.Message) {
	switch m := msg.(type) {
	case *messages.ReplicateRecords:
		o.noteShipped(m)
	case *messages.RaftMessages:
		o.checkRaftPromises(m)
	case *messages.ListPins:
		o.noteAskedForPins(m)
	case *messages.Commit:
		for _, cmd := range m.Commands {
			if drop := cmd.GetDropVolume(); drop != nil {
				o.checkDropVolume(drop.Volume)
			}
		}
	}
}

// Sending implements runtime.Tracer.
func (o *observer) Sending(self, to *actor.PID, msg proto.Message) {
	failed := false
	if m, ok := msg.(interface{ GetError() *messages.Error }); ok {
		failed = m.GetError() != nil
	}
	if m, ok := msg.(messages.Headed); ok && strings.HasSuffix(string(proto.MessageName(m)), "Reply") {
		x := exchangeOf(self, to, m)
		o.checkObeyed(o.diskOf(self), x, failed)
		o.checkFresh(x, m)
	}
	if failed {
		return
	}
	switch m := msg.(type) {
	case *messages.ReplicateRecordsReply:
		if isVolume(self) {
			o.checkPromise(o.diskOf(self), stream{m.Volume, m.Generation}, m.Watermark)
		}
	case *messages.AppendRecordsReply:
		o.checkAppended(o.diskOf(self), m)
	case *messages.FenceVolumeReply:
		o.checkFenced(o.diskOf(self), m)
	case *messages.SettleVolumeReply:
		o.checkOnDisk(o.diskOf(self), m.Volume, m.End)
	case *messages.VerifyCopyReply:
		o.checkVerified(o.diskOf(self), m)
	case *messages.JournalCovers:
		if self.Id == messages.ArchivePath {
			o.checkArchived(m.Index, "reports a journal up to")
		}
	case *messages.CommitReply:
		o.noteCommitted(m)
		o.checkSecondLog(to, m)
	case *messages.EntriesApplied:
		o.story.checkHost(o.host)
	}
}

// Renumbered implements runtime.Tracer.
func (o *observer) Renumbered(_, _ *actor.PID, _, _ uint64) {}

// repeatOrder may deliver an order of repair again, like a retry that arrives during the work or long after it.
func (o *observer) repeatOrder(worker, from *actor.PID, m proto.Message) {
	switch m.(type) {
	case *messages.SettleVolume, *messages.VerifyCopy, *messages.DropCopy:
	default:
		return
	}
	s, process := o.story, o.node.Runtime()
	if !s.repeating || s.world.Rand().IntN(2) == 0 {
		return
	}
	m = proto.Clone(m)
	s.world.At(4*time.Second>>s.world.Rand().IntN(16), func() {
		if !s.faultsEnded && o.node.Up() && o.node.Runtime() == process {
			s.count("order repeated")
			process.(runtime.Host).System().Root.RequestWithCustomSender(worker, m, from)
		}
	})
}
