package simtest

import (
	"bytes"
	"context"
	"strings"
	"testing"
	"time"
	"unsafe"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors"
	"tiercel/actors/runtime"
	"tiercel/actors/runtime/sim"
	"tiercel/cluster/model"
	"tiercel/internal/data/edge"
	"tiercel/messages"
	"tiercel/store/checksum"
	"tiercel/store/vfs"
)

// putCost is the work of all nodes for one PUT.
type putCost struct {
	entries     int            // of the log
	unaligned   int            // bytes of large writes to volumes that vfs.WriteDirect would have to copy
	checksummed int64          // bytes of content and parity
	messages    map[string]int // between nodes, by type
}

// costObserver counts the commands of gateways that reach the log.
type costObserver struct {
	*observer
	cost *putCost
}

func (o costObserver) Receiving(self, from *actor.PID, msg any) {
	o.observer.Receiving(self, from, msg)
	if m, ok := msg.(*messages.Propose); ok {
		for _, cmd := range m.Commands {
			if cmd.Session != 0 {
				o.cost.entries++
			}
		}
	}
}

type costDisk struct {
	vfs.FS
	cost *putCost
}

func (d costDisk) Create(name string) (vfs.File, error) { return d.count(d.FS.Create(name)) }

func (d costDisk) Open(name string) (vfs.File, error) { return d.count(d.FS.Open(name)) }

func (d costDisk) count(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return costFile{f, d.cost}, nil
}

type costFile struct {
	vfs.File
	cost *putCost
}

func (f costFile) WriteAt(p []byte, offset int64) (int, error) {
	if len(p) >= vfs.WritebackFrom && (uintptr(unsafe.Pointer(&p[0]))-uintptr(offset))%vfs.DirectAlignment != 0 {
		f.cost.unaligned += len(p)
	}
	return f.File.WriteAt(p, offset)
}

// costOfCodedPut stores a file as 4+2 through a node that is not the master. Its test must not be parallel, because
// checksum.TotalBytes counts for the whole process.
func costOfCodedPut(t *testing.T, params Params, size int) *putCost {
	cost := &putCost{}
	params.LargeCatalog, params.ArchiveEvery = true, 5*time.Second
	params.observe = func(h *host, rt runtime.Runtime) vfs.FS {
		h.tune = func(opt *actors.Options) {
			opt.MaxVolumeBytes, opt.CapacityBytes, opt.QueueBytes = 64<<20, 512<<20, 256<<20
			opt.Settings.ScrubBytesPerSecond = 0
		}
		o := newObserver(h)
		sim.Observe(rt, costObserver{o, cost})
		return costDisk{o.watchDisk(h.dataDir(), rt.FS()), cost}
	}
	p := newProbeOf(t, params)
	p.story.world.Run(40 * heartbeatInterval) // the best candidate has become master
	p.setScheme("/models/", model.SchemeOf(4, 2))
	entry := p.story.hosts[0]
	if entry == p.story.master() {
		entry = p.story.hosts[1]
	}
	put := newPutter(t, entry)
	put(p.story, 1<<20) // opens the volume and the connections

	*cost = putCost{messages: map[string]int{}}
	p.story.world.Tap(func(_, _ model.NodeID, message string, _ int) {
		cost.messages[strings.TrimPrefix(message, "tiercel.v1.")]++
	})
	before := checksum.TotalBytes()
	reply := put(p.story, size)
	cost.checksummed = checksum.TotalBytes() - before
	require.Zero(t, reply.ErasureWanted, "it fell back to replicas")
	require.Empty(t, p.story.bad)
	t.Logf("%+v", cost)
	return cost
}

// The budgets of decision 126.
func TestBudget_OfACodedPutOf64MiB(t *testing.T) {
	const mib = 1 << 20
	cost := costOfCodedPut(t, Params{Seed: 9801, Nodes: 6, Still: true, Alike: true, Erasure: true}, 64*mib)
	assert.LessOrEqual(t, cost.entries, 3)
	// The entry node reads the content and the parity, and two blocks for the sample of each of the 11 parts. Each of
	// the five followers reads its fragment. The archive of the catalog may add a little.
	assert.InDelta(t, 64*mib+32*mib+11*2*checksum.BlockBytes+5*16*mib, cost.checksummed, 32<<10)
	// The primary gathers its own fragment. The followers copy theirs of the three parts below 4 MiB.
	assert.LessOrEqual(t, cost.unaligned, 16*mib+5*mib)
	count := 0
	for _, name := range []string{
		"Begin", "BeginReply", "ReplicateRecords", "ReplicateRecordsReply", "Commit", "CommitReply", "RaftMessages",
	} {
		require.NotZero(t, cost.messages[name], name)
		count += cost.messages[name]
	}
	assert.LessOrEqual(t, count, 149, "half of what it takes with an entry for each part")
}

// newPutter returns a function that stores a file of a size through an edge on a host, with the memory of a server.
func newPutter(t *testing.T, h *host) func(s *story, size int) *messages.PutReply {
	rt := h.node.Runtime()
	c, err := newCoroutines(rt)
	require.NoError(t, err)
	t.Cleanup(c.release)
	client := edge.New(edge.Config{
		Asker: c, Env: c, Node: string(h.name), Gateway: rt.Local(gatewayPath), Disks: &h.data.Disks,
		StepTimeout: 30 * time.Second, BodyCredit: 256 << 20, Ready: func() (bool, string) { return h.ready, h.reason },
	})
	return func(s *story, size int) (reply *messages.PutReply) {
		done := false
		c.Go(func() {
			reply, err = client.Put(timeless{context.Background()}, &model.PutRequest{
				Tenant: clientTenant, Path: "/models/large", Size: int64(size),
				Body: bytes.NewReader(make([]byte, size)),
			})
			done = true
		})
		require.True(t, s.world.RunUntil(func() bool { return done }, time.Minute))
		require.NoError(t, err)
		held, _ := client.BodyMemory()
		require.Zero(t, held)
		return reply
	}
}
