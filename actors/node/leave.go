package node

import (
	"fmt"
	"slices"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
)

// A node that was removed from the log gives up its log while it keeps serving: its vote may move at any time, without
// any fault. It stops the children that use the log, lets Config.LeaveLog move their files, and starts them again.

// leaving is the state of that sequence.
type leaving struct {
	active   bool
	stopping []*actor.PID // the children that have not terminated yet
}

// logLeft is the result of Config.LeaveLog.
type logLeft struct{ err error }

// onLogLeft begins the sequence when the log actor reports that this node was removed from the group.
func (n *Node) onLogLeft(ctx *runtime.Context) {
	if n.leaving.active {
		return
	}
	n.leaving = leaving{active: true, stopping: n.logUsers}
	n.logUsers = nil
	for _, pid := range n.leaving.stopping {
		ctx.Stop(pid)
	}
}

// noteStopped moves the files when the last of those children has terminated.
func (n *Node) noteStopped(ctx *runtime.Context, who *actor.PID) {
	i := slices.IndexFunc(n.leaving.stopping, who.Equal)
	if i < 0 {
		return
	}
	if n.leaving.stopping = slices.Delete(n.leaving.stopping, i, i+1); len(n.leaving.stopping) == 0 {
		leave := n.cfg.LeaveLog
		ctx.Offload(func() any { return logLeft{leave()} })
	}
}

// onFilesMoved ends the sequence. After an error the files may have moved only in part, so the process starts again.
func (n *Node) onFilesMoved(ctx *runtime.Context, m logLeft) {
	n.leaving = leaving{}
	if m.err != nil {
		ctx.Runtime().Halt(fmt.Errorf("the log cannot be quarantined: %w: %w", m.err, runtime.ErrStartAgain))
		return
	}
	ctx.Log().Info("this node is no longer a voter or a standby; it has quarantined its log")
	n.spawnLogUsers(ctx)
}

// onRestarting restarts the process if the files may be moving, because the new children must not open them meanwhile.
func (n *Node) onRestarting(ctx *runtime.Context) {
	if n.leaving.active {
		ctx.Runtime().Halt(fmt.Errorf("the node actor has failed while it left the log: %w", runtime.ErrStartAgain))
	}
}

func (n *Node) spawnLogUsers(ctx *runtime.Context) {
	for _, c := range n.cfg.LogUsers {
		n.logUsers = append(n.logUsers, ctx.Spawn(c.Name, c.Producer))
	}
}
