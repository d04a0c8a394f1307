package gateway

import (
	"maps"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/upgrade"
	"tiercel/messages"
)

// forward is an operator's request that is being forwarded to an actor of the master.
type forward struct {
	from     *actor.PID
	request  uint64
	msg      messages.Headed // a copy, with the gateway's own request number
	kind     *messages.OperatorRequest
	sent     *messages.MasterReady // the master it was sent to; nil if not sent
	replaced time.Time             // when a newer master was first seen
	sendBy   time.Time             // when to give up if no master accepts it
	deadline time.Time
}

const maxForwards = 1000

// queryTimeout is how long a status query waits for a master. It is longer than a failover takes.
const queryTimeout = 5 * time.Second

// changeTimeout is how long a request that changes something waits for a master.
const changeTimeout = 15 * time.Second

// onOperator carries requests of operators to the master, and its replies back.
func (g *Gateway) onOperator(ctx *runtime.Context, m messages.Headed) {
	if kind := messages.OperatorRequestOf(m); kind != nil {
		g.onForward(ctx, m, kind)
	} else if messages.IsOperatorReply(m) {
		g.onForwarded(ctx, m.(messages.Answer))
	}
}

// onForward forwards a request to the master, or queues it until there is one.
func (g *Gateway) onForward(ctx *runtime.Context, m messages.Headed, kind *messages.OperatorRequest) {
	now := ctx.Now()
	budget := g.budget(m.GetHeader())
	f := &forward{
		from: ctx.Sender(), request: m.GetHeader().GetRequest(), msg: proto.Clone(m).(messages.Headed), kind: kind,
		deadline: now.Add(budget), sendBy: now.Add(min(budget, changeTimeout)),
	}
	switch kind.Patience {
	case messages.RequestPatience_BRIEF:
		f.sendBy = now.Add(min(budget, queryTimeout))
	// BRIEF above limits only the wait for a master. This also limits the wait for its reply.
	case messages.RequestPatience_BRIEF_IN_ALL:
		f.deadline = now.Add(min(budget, queryTimeout))
	}
	if len(g.forwards) >= maxForwards {
		g.refuseForward(ctx, f, model.Errorf(model.CodeOverloaded, "ask the master",
			"%d requests to the master are in progress; try again", maxForwards))
		return
	}
	g.nextID++
	g.forwards[g.nextID] = f
	if h := f.msg.GetHeader(); h != nil {
		h.Request = g.nextID
	}
	g.sendForward(ctx, g.nextID, f)
}

func (g *Gateway) sendForward(ctx *runtime.Context, id uint64, f *forward) {
	if !g.master.GetReady() || f.sent != nil {
		return
	}
	// A request that needs a newer cluster version is rejected here, because an older master would ignore the fields
	// that it does not know.
	request, err := upgrade.Fit(g.cfg.Added, f.msg, g.clusterVersion())
	if err == nil && g.senderLeft(f.from, f.request) {
		err = clientLeft(true)
	}
	if err != nil {
		delete(g.forwards, id)
		g.refuseForward(ctx, f, err)
		return
	}
	f.sent = g.master
	ctx.Request(g.onMasterNode(ctx, masterPaths[f.kind.To]), request)
}

// finalization is a cluster version that the master of a generation has confirmed.
type finalization struct {
	generation uint64
	version    uint32
}

// clusterVersion returns the version that requests and commands must fit. An operator may use a new feature right
// after the finalization, before the next announcement has arrived.
func (g *Gateway) clusterVersion() uint32 {
	announced := g.master.GetCluster().GetClusterVersion()
	if g.finalized.generation != g.master.GetEpochGeneration() { // a recovery may have returned to an older version
		return announced
	}
	return max(announced, g.finalized.version)
}

// onForwarded relays the master's reply. It retries after no_master, which means that nothing was done because
// leadership is moving or the log is briefly blocked.
func (g *Gateway) onForwarded(ctx *runtime.Context, m messages.Answer) {
	f := g.forwards[m.GetHeader().GetRequest()]
	if f == nil {
		return
	}
	if m.GetError().GetCode() == string(model.CodeNoMaster) && ctx.Now().Before(f.sendBy) {
		f.sent = nil
		f.replaced = time.Time{}
		return // the next sweep sends it
	}
	delete(g.forwards, m.GetHeader().GetRequest())
	reply := proto.Clone(m).(messages.Headed)
	reply.GetHeader().Request = f.request
	if list, ok := reply.(*messages.ListWorkersReply); ok {
		g.markSilent(list.Workers)
	}
	// Remember the new version for clusterVersion, because the announcement of it comes later.
	if done, ok := reply.(*messages.FinalizeUpgradeReply); ok && done.Error == nil {
		g.finalized = finalization{generation: f.sent.GetEpochGeneration(), version: done.Version}
	}
	ctx.Send(f.from, reply)
}

// sweepForwards sends queued requests to the master and fails the expired ones.
func (g *Gateway) sweepForwards(ctx *runtime.Context, now time.Time) {
	for _, id := range slices.Sorted(maps.Keys(g.forwards)) {
		f := g.forwards[id]
		lost := g.answerLost(ctx, f)
		switch {
		// The master may have executed the request. That is reported if it must not be repeated at the new master, or
		// if it changes something and its time is up. Any other request whose reply was lost is sent again.
		case f.sent != nil && ((lost && f.kind.Effect == messages.RequestEffect_ONCE_ONLY) ||
			(now.After(f.deadline) && f.kind.Effect != messages.RequestEffect_CHANGES_NOTHING)):
			delete(g.forwards, id)
			g.refuseForward(ctx, f, model.Errorf(model.CodeOutcomeUnknown, "ask the master",
				"the master did not answer, and may have done it; check the result before you repeat it"))
			continue
		// The request has changed nothing: it is a query, or no master has accepted it. sendBy ends only the wait for a
		// master.
		case now.After(f.deadline) || (f.sent == nil && !g.master.GetReady() && now.After(f.sendBy)):
			delete(g.forwards, id)
			g.refuseForward(ctx, f, g.noMaster("ask the master"))
			continue
		case lost:
			f.sent = nil
			f.replaced = time.Time{}
		}
		g.sendForward(ctx, id, f)
	}
}

// answerLost reports whether the master that received f was replaced at least blockingStepTimeout ago. Until then its
// reply may still arrive. The first call that sees the new master starts that time.
func (g *Gateway) answerLost(ctx *runtime.Context, f *forward) bool {
	if f.sent == nil || !g.master.GetReady() ||
		(g.master.EpochTerm == f.sent.EpochTerm && g.master.EpochGeneration == f.sent.EpochGeneration) {
		return false
	}
	if f.replaced.IsZero() {
		f.replaced = ctx.Now()
	}
	return ctx.Now().Sub(f.replaced) >= blockingStepTimeout.Get(ctx)
}

// noMaster returns the error for a request that found no master in time, with the reason if it is known.
func (g *Gateway) noMaster(op string) error {
	if g.reason == "" {
		return model.Errorf(model.CodeNoMaster, op, "no master answered within the time allowed")
	}
	return model.Errorf(model.CodeNoMaster, op, "no master answered within the time allowed: %s", g.reason)
}

func (g *Gateway) refuseForward(ctx *runtime.Context, f *forward, err error) {
	ctx.Send(f.from, f.kind.Refusal(&messages.Header{Request: f.request}, messages.FromError(err)))
}

// masterPaths has the actors that take requests of operators.
var masterPaths = map[messages.MasterActor]string{
	messages.MasterActor_TO_MEMBERSHIP:  messages.MembershipPath,
	messages.MasterActor_TO_REPAIR:      messages.RepairPath,
	messages.MasterActor_TO_COORDINATOR: messages.CoordinatorPath,
	messages.MasterActor_TO_QUOTAS:      messages.QuotasPath,
	messages.MasterActor_TO_ARCHIVE:     messages.ArchivePath,
	messages.MasterActor_TO_CATALOG:     messages.CatalogPath,
}
