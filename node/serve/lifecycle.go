package serve

import (
	"context"
	"time"

	"tiercel/messages"
)

// Pauses between two rounds over the files that are due to change their tier.
const (
	movesEvery       = 2 * time.Second
	movesAfterErrors = time.Minute
)

// moveDueFiles carries out the changes of tier that lifecycle rules ask for, while this node is the master.
func (s *serving) moveDueFiles(ctx context.Context) {
	for pause := movesEvery; s.env.Sleep(ctx, pause); {
		pause = movesEvery
		// Its own error means that this node is not the master.
		_ = s.client.MoveDueFiles(ctx, func(m *messages.DueMove, err error) {
			if pause != movesAfterErrors {
				s.log.Warn("a lifecycle rule cannot change the tier of a file; it tries again in a minute",
					"tenant", m.Tenant, "path", m.Path, "tier", m.Tier, "error", err)
			}
			pause = movesAfterErrors
		})
	}
}
