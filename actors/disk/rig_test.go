package disk

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/actors/runtime/sim"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/datadir"
	"tiercel/store/vfs"
	"tiercel/store/volume"
)

// rig is one worker with a simulated disk; the test plays its master and the gateways.
type rig struct {
	dir      *datadir.Dir
	t        *testing.T
	world    *sim.World
	node     *sim.Node // of the worker
	master   *sim.Node
	volumes  *volume.Store // of the worker's newest life
	faults   *vfs.FaultFS  // under volumes
	term     uint64        // of the orders
	timeout  time.Duration // of appends, from the next start on
	request  uint64
	granted  uint64 // bytes of bandwidth
	received []proto.Message
	reports  []*messages.DiskReport
}

type actorFunc func(ctx *runtime.Context, msg any)

func (f actorFunc) Receive(ctx *runtime.Context, msg any) { f(ctx, msg) }

const workerNode, diskPath, masterPath = "w", messages.WorkerPath + "/disk/w", "coordinator"

func newRig(t *testing.T, seed uint64) *rig { return newRigWith(t, seed, sim.Options{}) }

func newRigWith(t *testing.T, seed uint64, options sim.Options) *rig {
	t.Cleanup(sim.DeterministicRand(seed))
	r := &rig{t: t, world: sim.NewWorld(seed, options), term: 5, timeout: time.Second}
	r.node = r.world.AddNode(workerNode, vfs.NewMemFS(seed), 1, r.boot)
	r.master = r.world.Client("m")
	_, err := r.master.Runtime().SpawnRoot(masterPath, r.listener)
	require.NoError(t, err)
	_, err = r.master.Runtime().SpawnRoot("repair", func() runtime.Actor { return actorFunc(r.grantAll) })
	require.NoError(t, err)
	return r
}

// listener returns an actor that keeps the messages to the master.
func (r *rig) listener() runtime.Actor {
	return actorFunc(func(_ *runtime.Context, msg any) {
		if m, ok := msg.(proto.Message); ok {
			r.received = append(r.received, m)
		}
	})
}

// grantAll plays a master without a bandwidth limit.
func (r *rig) grantAll(ctx *runtime.Context, msg any) {
	if m, ok := msg.(*messages.AskBandwidth); ok {
		r.granted += m.Bytes
		ctx.Reply(&messages.BandwidthGranted{Header: messages.ReplyHeader(m.Header), Volume: m.Volume, Bytes: m.Bytes})
	}
}

// boot opens what the disk kept, as a node does.
func (r *rig) boot(rt runtime.Runtime) error {
	dir, err := datadir.Open(rt.FS(), strings.NewReader(strings.Repeat("random", 100)), true)
	if err != nil {
		return err
	}
	r.faults = vfs.NewFaultFS(dir.FS, 1)
	if r.volumes, _, err = volume.Open(r.faults, volume.Options{}); err != nil {
		return err
	}
	if err := r.collectReports(rt); err != nil {
		return err
	}
	r.dir = dir
	volumes := r.volumes
	_, err = rt.SpawnRoot(messages.DiskPath(string(rt.Node())), func() runtime.Actor {
		return New(Config{
			ID: string(rt.Node()), Device: runtime.DataDevice(rt), FS: rt.FS(),
			Volumes: volumes, CoordinatorPath: masterPath, RepairPath: "repair",
			WorkerPath: "worker", MaxVolumeBytes: 1 << 20, ReportEvery: time.Second, AppendTimeout: r.timeout,
			Epoch: dir.Identity().HighestEpoch, RaiseEpoch: dir.RaiseEpoch,
			NodeEpoch: func() model.Epoch { return dir.Identity().HighestEpoch },
		})
	})
	return err
}

func (r *rig) collectReports(rt runtime.Runtime) error {
	_, err := rt.SpawnRoot("worker", func() runtime.Actor {
		return actorFunc(func(_ *runtime.Context, msg any) {
			if m, ok := msg.(*messages.DiskReport); ok {
				r.reports = append(r.reports, m)
			}
		})
	})
	return err
}

// restart starts the worker again with what a power loss left.
func (r *rig) restart() {
	r.node.Crash(true)
	r.node.Restart()
}

// header is that of an order of the present master.
func (r *rig) header() *messages.Header {
	r.request++
	return &messages.Header{Request: r.request, EpochGeneration: 1, EpochTerm: r.term}
}

// send puts a message on its way to an actor of the worker's node; answers are heard.
func (r *rig) send(path string, msg proto.Message) {
	host := r.master.Runtime().(runtime.Host)
	to := host.Peer(r.node.ID(), on(r.node.ID(), path))
	host.System().Root.RequestWithCustomSender(to, msg, host.Local(masterPath))
}

// on turns the path of an actor of workerNode into that of the same actor of another node.
func on(node model.NodeID, path string) string {
	return strings.Replace(path, diskPath, messages.DiskPath(string(node)), 1)
}

// reply is an answer to an order or a request.
type reply interface {
	proto.Message
	GetHeader() *messages.Header
}

// answerTo returns the answer of a type to a request, if it has come.
func answerTo[R reply](r *rig, request uint64) (answer R, ok bool) {
	for _, m := range r.received {
		if x, is := m.(R); is && x.GetHeader().GetRequest() == request {
			return x, true
		}
	}
	return answer, false
}

// ask sends a request and waits for its answer.
func ask[R reply](r *rig, path string, msg reply) R {
	r.t.Helper()
	request := msg.GetHeader().GetRequest()
	r.send(path, msg)
	var answer R
	require.True(r.t, r.world.RunUntil(func() (ok bool) {
		answer, ok = answerTo[R](r, request)
		return ok
	}, time.Minute), "no %T", answer)
	return answer
}

// open orders the only copy of volume 1 to take appends from start on.
func (r *rig) open(generation, start uint64) *messages.OpenVolumeReply {
	r.t.Helper()
	return ask[*messages.OpenVolumeReply](r, diskPath, r.opening(generation, start))
}

func (r *rig) opening(generation, start uint64) *messages.OpenVolume {
	return &messages.OpenVolume{
		Header: r.header(), Volume: 1, Tier: 1, Generation: generation, ReplicaGen: generation, Start: start,
		Members: []string{workerNode},
	}
}

func (r *rig) fence(generation uint64) *messages.FenceVolumeReply {
	r.t.Helper()
	return ask[*messages.FenceVolumeReply](r, diskPath, &messages.FenceVolume{
		Header: r.header(), Volume: 1, Generation: generation,
	})
}

// appending is a request to write one record to volume 1.
func (r *rig) appending(generation uint64) *messages.AppendRecords {
	h := r.header()
	return &messages.AppendRecords{Header: h, Volume: 1, Generation: generation, Items: []*messages.AppendItem{{
		Item: 1, Tenant: "t", Path: fmt.Sprintf("/file/%d", h.Request), Parts: 1,
		Body: []byte(fmt.Sprintf("body %d", h.Request)),
	}}}
}

func volumeActor(generation uint64) string {
	return fmt.Sprintf("%s/volume/1.%d", diskPath, generation)
}

// write appends a record and returns what became of it.
func (r *rig) write(generation uint64) *messages.AppendedItem {
	r.t.Helper()
	return ask[*messages.AppendRecordsReply](r, volumeActor(generation), r.appending(generation)).Items[0]
}

// state is what the worker's disk has of volume 1.
func (r *rig) state() volume.State {
	r.t.Helper()
	s, here := r.volumes.State(1)
	require.True(r.t, here)
	return s
}

func endOf(e *messages.Extent) uint64 { return e.Offset + e.RecordBytes }
