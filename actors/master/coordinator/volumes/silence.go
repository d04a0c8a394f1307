package volumes

import (
	"maps"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/messages"
)

// A disk that is missing from a round loses its open volumes, so a round waits for a disk that is merely late. It
// continues without a disk if there is evidence of a failure, or no progress for reportTimeout.

// contact is what the keeper knows about the responsiveness of a disk.
type contact struct {
	silent    bool          // it has missed a round; rounds do not wait for it until it responds
	doubted   bool          // there is other evidence that it has failed; rounds wait only for reportLinger
	watched   *actor.PID    // set while it is late
	roundTrip time.Duration // of its newest report
}

// maxSlack limits how much a slow round trip extends a timeout.
const maxSlack = 4 * time.Second

type lingerDue struct{ number uint64 }

func (k *Keeper) contact(disk string) *contact {
	if k.contacts[disk] == nil {
		k.contacts[disk] = &contact{}
	}
	return k.contacts[disk]
}

// responded clears all doubts about a disk that has reported for a round, and measures its round trip.
func (k *Keeper) responded(ctx *runtime.Context, disk string, round uint64) {
	c := contact{}
	kept := uint64(len(k.askedAt))
	// askedAt has the times of only the newest rounds. A reply to an older one is not measured.
	if k.number-round < kept {
		c.roundTrip = ctx.Now().Sub(k.askedAt[round%kept])
	}
	*k.contact(disk) = c
	k.Heard(messages.NodeOf(disk))
}

// slack returns what to add to a timeout for the slowest round trip of these disks, and for this node's delays.
func (k *Keeper) slack(ctx *runtime.Context, disks ...string) (slack time.Duration) {
	for _, disk := range disks {
		slack = max(slack, min(2*k.contact(disk).roundTrip, maxSlack))
	}
	return slack + ctx.Slack()
}

// onProgress restarts the timeouts of the round and the steps that wait for a busy disk or link.
func (k *Keeper) onProgress(ctx *runtime.Context, m *messages.Progress) {
	for _, request := range m.Requests {
		// The number of a step's request is its volume id with the bit stepRequest set. A round's number lacks that
		// bit.
		if s := k.steps[request^stepRequest]; s != nil {
			s.since = ctx.Now()
		} else if k.round != nil && k.round.number == request {
			k.round.since = ctx.Now()
		}
	}
}

// Heard records a sign of life from a node.
func (k *Keeper) Heard(node string) { delete(k.doubts, node) }

// nodeInDoubt reports whether another disk of this disk's node has failed, and the node has not been heard since.
func (k *Keeper) nodeInDoubt(disk string) bool {
	failed := k.doubts[messages.NodeOf(disk)]
	return failed != "" && failed != disk
}

// Doubt records evidence that a disk has failed, or perhaps its whole node.
func (k *Keeper) Doubt(ctx *runtime.Context, disk string) {
	k.doubts[messages.NodeOf(disk)] = disk
	k.doubtDisk(ctx, disk)
}

func (k *Keeper) doubtDisk(ctx *runtime.Context, disk string) {
	k.contact(disk).doubted = true
	if k.round != nil && k.round.expected[disk] {
		ctx.After(reportLinger.Get(ctx), lingerDue{k.round.number})
	}
}

// onLingerDue watches the late disks, which reveals a dead process immediately, and gives up the doubted ones.
func (k *Keeper) onLingerDue(ctx *runtime.Context, m lingerDue) {
	for _, disk := range k.awaited(m.number) {
		c := k.contact(disk)
		if c.doubted || k.nodeInDoubt(disk) {
			k.giveUp(ctx, disk)
			continue
		}
		c.watched = runtime.DiskActor(ctx.Runtime(), disk)
		ctx.Watch(c.watched)
	}
}

func (k *Keeper) onTerminated(ctx *runtime.Context, m *actor.Terminated) {
	for _, disk := range k.awaited(k.number) {
		if pid := k.contact(disk).watched; pid != nil && runtime.SameActor(pid, m.Who) {
			k.giveUp(ctx, disk)
		}
	}
}

// onRoundDue gives up the disks that make no progress, or repeats the request for scores.
func (k *Keeper) onRoundDue(ctx *runtime.Context, m roundDue) {
	r := k.round
	// reports is nil while the round still waits for the catalog.
	if r == nil || r.number != m.number || r.reports == nil {
		return
	}
	late := k.awaited(r.number)
	if len(late) == 0 {
		k.requestScores(ctx)
		return
	}
	if left := reportTimeout.Get(ctx) + k.slack(ctx, late...) - ctx.Now().Sub(r.since); left > 0 {
		ctx.After(min(max(left, time.Millisecond), reportTimeout.Get(ctx)), m) // the slack may shrink
		return
	}
	for _, disk := range late {
		k.giveUp(ctx, disk)
	}
}

// awaited returns the disks that a round still waits for, in order.
func (k *Keeper) awaited(round uint64) []string {
	if k.round == nil || k.round.number != round {
		return nil
	}
	return slices.Sorted(maps.Keys(k.round.expected))
}

// giveUp continues the round without an awaited disk.
func (k *Keeper) giveUp(ctx *runtime.Context, disk string) {
	k.contact(disk).silent = true
	// If no disk of the node has answered, and nothing else explains this one's silence, the whole node may be down.
	if node := messages.NodeOf(disk); !k.round.answered[node] && !k.contact(disk).doubted {
		k.doubts[node] = disk
	}
	delete(k.round.expected, disk)
	if len(k.round.expected) == 0 {
		k.requestScores(ctx)
	}
}
