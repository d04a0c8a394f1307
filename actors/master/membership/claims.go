package membership

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/health"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// claimant is a process with the identity of a node that is known at another address. It is accepted if no process
// answers at that address any more.
type claimant struct {
	number uint64
	claim  health.Claim
	to     *actor.PID
	beat   *messages.Heartbeat // the message that claims the identity is this one or greet
	greet  *messages.Greet
}

type claimDue struct {
	node   string
	number uint64
}

const (
	// claimTimeout bounds the wait for the known process. The wait is also capped at two heartbeat intervals, because
	// the claimant's heartbeats do not count meanwhile.
	claimTimeout = time.Second
	maxClaimants = 1000
)

// knownProcess returns the process that is known under a node id: by its newest heartbeat, or by its row if that
// is newer.
func (ms *Membership) knownProcess(node string) health.Claim {
	row := ms.row(node)
	beat := ms.heartbeats[node]
	if beat == nil || row.GetIncarnation() > beat.Incarnation {
		return health.Claim{Address: row.GetAddress(), Incarnation: row.GetIncarnation()}
	}
	return health.Claim{Address: beat.Address, Incarnation: beat.Incarnation, Boot: beat.Boot}
}

// probeKnownAddress asks at the known address of a node whether it is still there. Further claims of the same identity
// are dropped meanwhile: the processes repeat them.
func (ms *Membership) probeKnownAddress(ctx *runtime.Context, node, address string, who *claimant) {
	if ms.claims[node] != nil || len(ms.claims) >= maxClaimants {
		return
	}
	who.number = ctx.Rand()
	who.to = ctx.Sender()
	ms.claims[node] = who
	ctx.Log().Warn("a node id is claimed by another process; probing its known address", "worker", node,
		"known", address, "claimed", who.claim.Address)
	ctx.Request(ctx.Runtime().PeerAt(address, messages.MemberPath),
		&messages.AreYouThere{Header: &messages.Header{Request: who.number}})
	ctx.After(min(claimTimeout, 2*ms.cfg.HeartbeatInterval), claimDue{node, who.number})
}

// onIAmHere ends a claim: the process that answers keeps the identity. If that is the claimant itself, it can be
// reached at both addresses: it is accepted, unless its disk was restored.
func (ms *Membership) onIAmHere(ctx *runtime.Context, m *messages.IAmHere) {
	who := ms.claims[m.Node]
	if who == nil || who.number != m.Header.GetRequest() {
		return
	}
	known := ms.knownProcess(m.Node)
	err := idInUseError(m.Node, known.Address)
	// The claimant itself has answered. If its claim is outdated (Confirm), its disk has gone back in time.
	if m.Boot == who.claim.Boot {
		if health.CheckClaim(known, who.claim) != health.Confirm {
			ms.admit(ctx, m.Node)
			return
		}
		err = health.RestoredDisk(m.Node, known, who.claim)
	}
	delete(ms.claims, m.Node)
	ctx.Log().Warn("refused a process that claims the identity of a node",
		"worker", m.Node, "known", known.Address, "claimed", who.claim.Address, "reason", err)
	if who.beat != nil {
		ms.refuseHeartbeat(ctx, who.to, who.beat, err)
	} else {
		ctx.Send(who.to, ms.greetReply(ctx, who.greet, err))
	}
}

func idInUseError(node, address string) *model.Error {
	return model.Errorf(model.CodeConflict, "join",
		"the node id %s is in use at %s: the data directory was copied; start with an empty one", node, address)
}

// onClaimDue accepts a claimant if no process has answered at the known address.
func (ms *Membership) onClaimDue(ctx *runtime.Context, d claimDue) {
	if who := ms.claims[d.node]; who != nil && who.number == d.number {
		ms.admit(ctx, d.node)
	}
}

// admit ends the probe of a claim, and accepts the claimant unless its claim is outdated.
func (ms *Membership) admit(ctx *runtime.Context, node string) {
	who := ms.claims[node]
	delete(ms.claims, node)
	// Refuse and Confirm both mean that the claim is from an older start than the known process: at another address, or
	// at the same one. Silence at the known address does not make such a claim valid.
	if v := health.CheckClaim(ms.knownProcess(node), who.claim); v == health.Refuse || v == health.Confirm {
		return // the identity has changed meanwhile, or the claim needs an answer; the process repeats its claim
	}
	if who.beat != nil {
		ms.acceptHeartbeat(ctx, who.to, who.beat)
	} else {
		ms.acceptGreeting(ctx, who.to, who.greet)
	}
}
