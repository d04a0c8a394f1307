package recovery

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"tiercel/cluster/warning"
	"tiercel/internal/env"
	"tiercel/messages"
	"tiercel/store/vfs"
)

// redoAgain is the pause between two attempts of Redo.
const redoAgain = time.Minute

// Replayer replays the changes that the cluster has lost but that this node's old log still has.
type Replayer struct {
	Cluster Cluster
	FS      vfs.FS
	Log     *slog.Logger

	notices  []string // of the finished logs; it belongs to Run
	reported atomic.Pointer[[]string]
}

// Run calls Redo until all changes are replayed or ctx ends.
func (r *Replayer) Run(ctx context.Context, e env.Env) error {
	for ctx.Err() == nil {
		done, err := Redo(ctx, r.Cluster, r.FS)
		for i := range done {
			if notice := done[i].Notice(); notice != "" {
				r.Log.Warn("replayed changes that were missing from the cluster's log", "notice", notice)
				r.notices = append(r.notices, notice)
			}
		}
		reported := r.notices
		if err != nil && ctx.Err() == nil {
			r.Log.Error("could not replay all changes that are missing from the cluster's log; retrying",
				"error", err)
			// The capacity is clipped so that append copies. The error is replaced at the next attempt, and must not
			// share memory with r.notices, to which later notices are added.
			reported = append(reported[:len(reported):len(reported)],
				fmt.Sprintf("its data directory has changes that the cluster lost and that await replay: %v",
					err))
		}
		r.reported.Store(&reported)
		if err == nil {
			break
		}
		e.Sleep(ctx, redoAgain)
	}
	return nil
}

// Warnings says what was replayed, and what is left. It does not block.
func (r *Replayer) Warnings() []*messages.Warning {
	if reported := r.reported.Load(); reported != nil {
		return warning.ChangesRedone.Each(*reported...)
	}
	return nil
}
