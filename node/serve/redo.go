package serve

import (
	"context"
	"fmt"
	"time"

	"tiercel/internal/data/recovery"
)

// redoAgain is the pause between two attempts of redo.
const redoAgain = time.Minute

// redo replays changes that the cluster has lost but that this node's old log still has. It retries until all are done
// or ctx ends.
func (s *serving) redo(ctx context.Context) {
	var notices []string
	for ctx.Err() == nil {
		done, err := recovery.Redo(ctx, s.client, s.data.Dir.FS)
		for i := range done {
			if notice := done[i].Notice(); notice != "" {
				s.log.Warn("replayed changes that were missing from the cluster's log", "notice", notice)
				notices = append(notices, notice)
			}
		}
		reported := notices
		if err != nil {
			s.log.Error("could not replay all changes that are missing from the cluster's log; retrying",
				"error", err)
			reported = append(reported[:len(reported):len(reported)],
				fmt.Sprintf("its data directory has changes that the cluster lost and that await replay: %v",
					err))
		}
		s.notices.Store(&reported)
		if err == nil {
			return
		}
		sleep(ctx, redoAgain)
	}
}
