package mastertest

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/actors/runtime/sim"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// The epoch of the master that is tested.
const (
	Generation = 1
	Term       = 7
)

// Rig is the world around the actor. Its master is the node "m".
type Rig struct {
	T         *testing.T
	World     *sim.World
	Status    *messages.ClusterStatusReply // what the catalog answers
	Conf      *raftpb.ConfState            // what the log answers
	Committed uint64                       // likewise
	Lookups   Func                         // plays the catalog of "m"; by default Catalog
	Applied   uint64
	Logged    []*messages.Command          // in order
	Voters    func(*messages.ChangeVoters) // is called with each change; may be nil
	Refuse    map[string]string            // node -> code with which the catalog refuses to register it

	Progress []*messages.LogProgress // what the log says of its members
}

// Func is an actor that is a function.
type Func func(ctx *runtime.Context, msg any)

// Receive calls f.
func (f Func) Receive(ctx *runtime.Context, msg any) { f(ctx, msg) }

// New creates a master "m" and workers "w-1" to "w-<n>", which are nodes of the world without actors until a test
// starts some. Fakes of the catalog and the log run on "m".
func New(t *testing.T, workers int) *Rig {
	r := &Rig{
		T: t, World: sim.NewWorld(1, sim.Options{}), Conf: &raftpb.ConfState{Voters: []uint64{1}},
		Refuse: make(map[string]string),
		Status: &messages.ClusterStatusReply{Cluster: &messages.ClusterRow{
			ClusterId: "c", Generation: Generation, Term: Term, Master: "m", ReplicationFactor: 2,
			Settings: &messages.Settings{WarnUsedShare: 0.8},
			// The licence never expires, and its time was noted so late that no NoteLicenseTime is due during a test.
			License: &messages.LicenseRow{
				Id: "l", Level: "enterprise", ExpiresUnixMs: math.MaxInt64, SeenUnixMs: math.MaxInt64 - 1,
			},
		}},
	}
	r.AddRow("m", 1)
	for i := range workers {
		r.AddRow(fmt.Sprintf("w-%d", i+1), uint64(100+i))
	}
	r.World.Client("m")
	r.Lookups = r.Catalog
	// The closure reads r.Lookups for each message, so that a test can replace it later.
	r.Spawn("m", messages.CatalogPath, func(ctx *runtime.Context, msg any) { r.Lookups(ctx, msg) })
	r.Spawn("m", messages.LogPath, r.Log)
	return r
}

// Spawn runs f as an actor on a node, which is added to the world if it is new.
func (r *Rig) Spawn(node, path string, f Func) {
	if r.World.Node(model.NodeID(node)) == nil {
		r.World.Client(node)
	}
	r.Start(node, path, func() runtime.Actor { return f })
}

// Start runs an actor on a node of the world.
func (r *Rig) Start(node, path string, producer runtime.Producer) {
	_, err := r.World.Node(model.NodeID(node)).Runtime().SpawnRoot(path, producer)
	require.NoError(r.T, err)
}

// AddRow adds a healthy worker to the catalog.
func (r *Rig) AddRow(node string, raftID uint64) *messages.WorkerRow {
	r.Applied++
	row := &messages.WorkerRow{
		Address: node, DiskType: "ssd", Incarnation: 5, RaftId: raftID, State: messages.WorkerState_HEALTHY,
		RegisteredAt: r.Applied, ChangedAt: r.Applied,
	}
	r.insert(node, row)
	return row
}

// Row returns the row of a worker; nil if there is none.
func (r *Rig) Row(node string) *messages.WorkerRow {
	if i := slices.Index(r.Status.WorkerNodes, node); i >= 0 {
		return r.Status.Workers[i]
	}
	return nil
}

// Catalog plays the catalog: it answers each lookup with Status.
func (r *Rig) Catalog(ctx *runtime.Context, msg any) {
	if m, ok := msg.(*messages.Lookup); ok {
		r.Status.Applied = r.Applied
		ctx.Reply(&messages.LookupReply{
			Header:  messages.ReplyHeader(m.Header),
			Answers: []*messages.LookupAnswer{{Kind: &messages.LookupAnswer_Status{Status: r.Status}}},
		})
	}
}

// Log plays the log: it keeps proposals in Logged and applies none.
func (r *Rig) Log(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case *messages.ChangeVoters:
		if r.Voters != nil {
			r.Voters(m)
		}
	case *messages.Propose:
		r.Logged = append(r.Logged, m.Commands...)
	case *messages.DescribeLog:
		conf, err := proto.Marshal(r.Conf)
		require.NoError(r.T, err)
		ctx.Reply(&messages.DescribeLogReply{
			Leading: true, ConfState: conf, Term: Term, RaftId: 1, Progress: r.Progress, Committed: r.Committed,
		})
	}
}

// Coordinator plays the coordinator: it takes every command, keeps it in Logged, and updates the workers' rows as the
// catalog would.
func (r *Rig) Coordinator(ctx *runtime.Context, msg any) {
	m, ok := msg.(*messages.Commit)
	if !ok {
		return
	}
	reply := &messages.CommitReply{Header: messages.ReplyHeader(m.Header)}
	for _, cmd := range m.Commands {
		r.Logged = append(r.Logged, cmd)
		r.Applied++
		result := &messages.CommandResult{}
		if reg := cmd.GetRegisterWorker(); reg != nil {
			if result.Code = r.Refuse[reg.Node]; result.Code == "" {
				r.register(reg)
			}
		}
		if change := cmd.GetChangeWorkerState(); change != nil {
			r.Row(change.Node).State = change.To
		}
		reply.Outcomes = append(reply.Outcomes, &messages.CommitOutcome{
			Proposal: cmd.Proposal, Result: result, Index: r.Applied,
		})
	}
	ctx.Reply(reply)
}

func (r *Rig) register(reg *messages.RegisterWorker) {
	row := proto.CloneOf(reg.Worker)
	row.State = messages.WorkerState_HEALTHY
	row.ChangedAt = r.Applied
	row.RegisteredAt = r.Applied
	r.insert(reg.Node, row)
}

// insert adds or replaces a row. It keeps the order of nodes, as the catalog does.
func (r *Rig) insert(node string, row *messages.WorkerRow) {
	i, found := slices.BinarySearch(r.Status.WorkerNodes, node)
	if found {
		r.Status.Workers[i] = row
		return
	}
	r.Status.WorkerNodes = slices.Insert(r.Status.WorkerNodes, i, node)
	r.Status.Workers = slices.Insert(r.Status.Workers, i, row)
}
