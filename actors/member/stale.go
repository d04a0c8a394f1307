package member

import (
	"errors"
	"fmt"
	"strconv"

	"tiercel/actors/runtime"
	"tiercel/cluster/health"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/datadir"
)

// staleNoted is the result of recording a refusal in node.yaml. The node then halts with reason, even if the write has
// failed.
type staleNoted struct{ reason, err error }

// noteStale records in node.yaml that this directory was refused as a copy or an old backup, and ends the process.
// times is the start count of the original. Each start increases the start count: without the record, a supervisor that
// keeps restarting the node would soon make the copy look newer than the original.
func (m *Member) noteStale(ctx *runtime.Context, times uint64, reason error) {
	update := m.cfg.UpdateNode
	ctx.Offload(func() any {
		return &staleNoted{reason, update(func(n *datadir.NodeFile) { n.StaleAt = max(n.StaleAt, times) })}
	})
}

func (m *Member) onStaleNoted(ctx *runtime.Context, n *staleNoted) {
	if n.err != nil {
		ctx.Log().Error("cannot record in node.yaml why this node must not start", "error", n.err)
	}
	ctx.Runtime().Halt(n.reason)
}

// staleError returns why a directory that was refused as a copy does not start again.
func staleError(id *datadir.NodeFile) error {
	return model.Errorf(model.CodeConflict, "join", "this directory was refused as a copy or an old backup: %s had "+
		"been started %d times elsewhere. Start the original. If its directory is lost, `tiercel recover "+
		"--worker --discard-log` turns this directory into a worker and keeps its volumes; or start with an empty "+
		"directory", id.NodeID, id.StaleAt)
}

// restartIfRestored reports whether a node is refused because its disk was restored from an older state, while no
// other process has its identity. The node then starts again with a higher start count. Its log is given up once the
// other voters are enough without it (actors/raftlog learnFrom).
func (m *Member) restartIfRestored(ctx *runtime.Context, refusal error) bool {
	var e *model.Error
	if !errors.As(refusal, &e) {
		return false
	}
	// Only that kind of refusal has this detail: the start count that the next process must exceed.
	above, _ := strconv.ParseUint(e.Details[health.StartAbove], 10, 64)
	if above == 0 {
		return false
	}
	ctx.Log().Warn("the disk of this node was restored from an older state; it starts again, with its volumes",
		"reason", e.Message)
	update := m.cfg.UpdateNode
	ctx.Offload(func() any {
		err := update(func(n *datadir.NodeFile) {
			n.Incarnation = max(n.Incarnation, above)
			// HeldLog means that this node was a member of the log, which may then have lost entries and votes. The
			// next log actor learns that from RestoredDisk. A node that only stores volumes needs no more than the
			// higher count.
			if n.HeldLog {
				n.RestoredDisk = e.Message
			}
		})
		return &staleNoted{fmt.Errorf("%w; it starts again: %w", refusal, runtime.ErrStartAgain), err}
	})
	return true
}

// explainReturn rewords the refusal of a node that has taken its id from its disks. The usual advice, an empty data
// directory, would not help it.
func (m *Member) explainReturn(r *messages.GreetReply, refusal error) error {
	id := m.cfg.Identity()
	// Returning means that the data directory was new, and the id came from a disk of content. The refusal of a removed
	// node keeps its text.
	switch {
	case !id.Returning() || model.CodeOf(refusal) != model.CodeConflict, model.ReasonOf(refusal) == model.ReasonRemoved:
		return refusal
	// DisksOf is the cluster that is recorded on that disk.
	case r.ClusterId != string(id.DisksOf):
		return model.Errorf(model.CodeConflict, "join", "a disk of this node belongs to another cluster, %s, and "+
			"--join leads to %s. Correct --join or --disk, or erase the disk", id.DisksOf, r.ClusterId)
	}
	return model.Errorf(model.CodeConflict, "join", "a disk of this node belongs to %s, or is a clone of such a disk. "+
		"Correct --disk, or erase the disk. The cluster refuses that identity: %s", id.NodeID, r.Error.GetMessage())
}
