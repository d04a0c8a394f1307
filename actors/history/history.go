package history

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	rules "tiercel/cluster/history"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// Config is what actors/tree.go gives the actor.
type Config struct {
	// Traffic returns the requests that this node has answered since the last call. It must not block.
	Traffic func() []*messages.RequestCounts
}

// reportEvery divides a step, so that each step gets the same number of reports from a node.
const reportEvery = 2 * time.Second

// History is the actor.
type History struct {
	cfg  Config
	kept rules.History

	// The step that is being counted. Only the master's node makes a point of it.
	step    int64 // its start by the wall clock, in Unix milliseconds
	began   time.Time
	traffic []*messages.RequestCounts

	ended *messages.HistoryPoint // time and traffic of the step that waits for the cluster's figures, or nil
	debt  []*messages.TierReplication
}

type tick struct{}

// New makes the actor.
func New(cfg Config) *History { return &History{cfg: cfg} }

// Receive handles one message; each case is one line.
func (h *History) Receive(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case *actor.Started, tick:
		h.onTick(ctx)
	case *messages.MasterReady:
		h.onMaster(ctx, m)
	case *messages.ReportTraffic:
		h.onReport(ctx, m)
	case *messages.HistoryPoints:
		h.onPoints(ctx, m)
	case *messages.OfferHistory:
		h.kept.Backfill(m.Points)
	case *messages.DescribeReplicationReply:
		h.onDebt(ctx, m)
	case *messages.ClusterStatusReply:
		h.onStatus(ctx, m)
	case *messages.ReadHistory:
		ctx.Reply(&messages.ReadHistoryReply{Header: messages.ReplyHeader(m.Header), Points: h.kept.Points()})
	}
}

// onTick asks the member actor who is master.
func (h *History) onTick(ctx *runtime.Context) {
	ctx.After(reportEvery, tick{})
	ctx.Request(ctx.Runtime().Local(messages.MemberPath), &messages.MasterReady{})
}

// onMaster reports to the master. On the master's node it ends the step if that is due.
func (h *History) onMaster(ctx *runtime.Context, m *messages.MasterReady) {
	// The counts are taken in every case, so that those of a time without a master do not inflate a later step.
	traffic := h.cfg.Traffic()
	step := rules.Hour.Start(ctx.WallClock())
	switch master := model.NodeID(m.Node); {
	case m.Cluster == nil: // no master has announced itself
	case master != ctx.Runtime().Node():
		ctx.Request(ctx.Runtime().Master(messages.HistoryPath), h.kept.Report(traffic))
	// From here on, this node is the master. Its current step has not ended yet.
	case step == h.step:
		h.traffic = rules.AddTraffic(h.traffic, traffic)
		return
	// This is the first tick, and the counts cover the interval before it.
	case h.began.IsZero():
		h.step = step
		h.began = ctx.Now().Add(-reportEvery)
		h.traffic = rules.AddTraffic(h.traffic, traffic)
		return
	default:
		h.ended = &messages.HistoryPoint{
			AtUnixMs: h.step, CoveredMs: ctx.Now().Sub(h.began).Milliseconds(),
			Traffic: rules.AddTraffic(h.traffic, traffic),
		}
		ctx.Request(ctx.Runtime().Local(messages.GatewayPath),
			&messages.DescribeReplication{Header: &messages.Header{}})
	}
	// A new step begins. A node that is not the master also gets here, and so has a current step when it takes over.
	h.step = step
	h.began = ctx.Now()
	h.traffic = nil
}

// onDebt keeps the redundancy debt, which is what each tier lacks of its copies, and then requests the status.
func (h *History) onDebt(ctx *runtime.Context, m *messages.DescribeReplicationReply) {
	if m.Error != nil {
		return
	}
	h.debt = m.Tiers
	// The empty selection leaves the volume rows out of the status.
	question := &messages.ClusterStatus{
		Header: &messages.Header{}, Select: &messages.VolumeSelection{},
	}
	ctx.Request(ctx.Runtime().Local(messages.GatewayPath), question)
}

// onStatus completes the point of the step that has ended, if this node is still the master.
func (h *History) onStatus(ctx *runtime.Context, s *messages.ClusterStatusReply) {
	if h.ended == nil || s.Error != nil || s.Unchecked || s.Leader != string(ctx.Runtime().Node()) {
		return
	}
	p := rules.Measure(s, h.debt)
	p.AtUnixMs = h.ended.AtUnixMs
	p.CoveredMs = h.ended.CoveredMs
	p.Traffic = h.ended.Traffic
	h.kept.Add(p)
	h.ended = nil
}

func (h *History) onReport(ctx *runtime.Context, r *messages.ReportTraffic) {
	h.traffic = rules.AddTraffic(h.traffic, r.Traffic)
	if points := h.kept.Answer(r); points != nil && ctx.Sender() != nil {
		ctx.Request(ctx.Sender(), points)
	}
}

func (h *History) onPoints(ctx *runtime.Context, p *messages.HistoryPoints) {
	// A new master has a shorter history than this node, and asks for the rest.
	if p.WantsOlder {
		ctx.Reply(&messages.OfferHistory{Points: h.kept.Points()})
	}
	h.kept.Follow(p)
}
