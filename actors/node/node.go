package node

import (
	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/messages"
)

// maxDescribed keeps a list of actors within the size of a message.
const maxDescribed = 4096

// Child is a part of the node that lives as long as the node.
type Child struct {
	Name     string
	Producer runtime.Producer
}

// StartCall begins a call of a service without blocking, and passes its result to done.
type StartCall func(call *messages.CallNode, done func(response []byte, err error))

// callEnded is the result of a call.
type callEnded struct {
	to    *actor.PID
	reply *messages.CallNodeReply
}

// Config configures the node actor.
type Config struct {
	// Early are started first. One of them is the member, which decides whether this node may take part.
	Early []Child
	// LogUsers, and then Children, are started in this order once the node is admitted.
	LogUsers, Children []Child
	// LeaveLog quarantines the log, and gives the node a new Raft id. It blocks, and runs while LogUsers are stopped.
	LeaveLog func() error
	// Master makes the tree of one epoch.
	Master    func(term uint64, election *messages.Election) runtime.Producer
	StartCall StartCall // may be nil
}

// Node is the actor.
type Node struct {
	cfg      Config
	admitted bool
	logUsers []*actor.PID
	leaving  leaving
	master   *actor.PID
	term     uint64             // of the running tree
	ending   bool               // the running tree was told to stop
	wanted   uint64             // term of the tree that should run, 0: none
	election *messages.Election // by which that term was won
}

// New makes the actor.
func New(cfg Config) *Node { return &Node{cfg: cfg} }

// Receive handles one message; each case is one line.
func (n *Node) Receive(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case *actor.Started:
		ctx.Meters().MasterTerm.Store(0) // a restart has ended the master tree
		spawn(ctx, n.cfg.Early)
	case *messages.Admitted:
		n.onAdmitted(ctx)
	case *actor.Restarting:
		n.onRestarting(ctx)
	case *messages.LogLeft:
		n.onLogLeft(ctx)
	case logLeft:
		n.onFilesMoved(ctx, m)
	case *messages.LeadershipChanged:
		n.onLeadership(ctx, m)
	case *messages.MasterReady: // from the log: the reason why there is no master
		ctx.Send(ctx.Runtime().Local(messages.MemberPath), m)
	case *messages.DescribeActors:
		running := ctx.Runtime().Tree().Describe()
		ctx.Reply(&messages.DescribeActorsReply{
			Header: messages.ReplyHeader(m.Header), Actors: running[:min(len(running), maxDescribed)],
		})
	case *messages.CallNode:
		n.onCall(ctx, m)
	case *messages.AddDisk:
		ctx.Forward(ctx.Runtime().Local(messages.WorkerPath), m)
	case callEnded:
		ctx.Send(m.to, m.reply)
	case *actor.Terminated:
		n.onTerminated(ctx, m)
	}
}

func (n *Node) onCall(ctx *runtime.Context, m *messages.CallNode) {
	// This node offers no services. The caller gets no reply, and times out.
	if n.cfg.StartCall == nil {
		return
	}
	from := ctx.Sender()
	deliver := ctx.Callback()
	n.cfg.StartCall(m, func(response []byte, err error) {
		deliver(callEnded{from, &messages.CallNodeReply{
			Header: messages.ReplyHeader(m.Header), Error: messages.FromError(err), Response: response,
		}}, nil)
	})
}

// onAdmitted starts the other children. It ignores the repeated Admitted of a restarted member actor.
func (n *Node) onAdmitted(ctx *runtime.Context) {
	if n.admitted {
		return
	}
	n.admitted = true
	n.spawnLogUsers(ctx)
	spawn(ctx, n.cfg.Children)
}

func spawn(ctx *runtime.Context, children []Child) {
	for _, c := range children {
		ctx.Spawn(c.Name, c.Producer)
	}
}

// onLeadership starts the master tree when an entry of the leader's own term is applied, and stops it as soon as this
// node no longer leads.
func (n *Node) onLeadership(ctx *runtime.Context, m *messages.LeadershipChanged) {
	n.wanted = 0
	// Until an entry of its own term is applied, a new leader's catalog may lack entries that earlier leaders have
	// committed, and the master would decide on outdated rows.
	if m.Leading && m.OwnTermApplied {
		n.wanted = m.Term
		n.election = m.Election
	}
	ctx.Meters().MasterTerm.Store(n.wanted)
	// The log names this node as leader without Leading while it has no contact with a quorum. In both cases there is
	// no master, and the member tells the gateway.
	if m.Leader == "" || (m.Leader == string(ctx.Runtime().Node()) && !m.Leading) {
		ctx.Send(ctx.Runtime().Local(messages.MemberPath), &messages.MasterReady{
			EpochTerm: m.Term, Reason: "a master is being elected",
		})
	}
	n.reconcileMaster(ctx)
}

func (n *Node) onTerminated(ctx *runtime.Context, m *actor.Terminated) {
	n.noteStopped(ctx, m.Who)
	if n.master != nil && m.Who.Equal(n.master) {
		n.master = nil
		n.ending = false
		n.reconcileMaster(ctx)
	}
}

// reconcileMaster stops a master tree of the wrong term, and starts the wanted one once none is running.
func (n *Node) reconcileMaster(ctx *runtime.Context) {
	switch {
	case n.master == nil && n.wanted != 0:
		n.term = n.wanted
		n.master = ctx.Spawn("master", n.cfg.Master(n.term, n.election))
	case n.master != nil && n.term != n.wanted && !n.ending:
		n.ending = true
		ctx.Stop(n.master)
	}
}
