package image

import (
	"cmp"
	"slices"
	"time"

	"tiercel/messages"
)

// turnsPerTenant is how many images of one tenant the job works on in one round.
const turnsPerTenant = 2

// NextRound returns the images that get a turn in the job's next round. readyAt returns since when an image has waited
// for one: the end of its last turn, a later time after a failure, or the zero time if it has had none.
//
// A tenant with a long queue therefore delays the first pull of another by only two turns. Within a tenant, a small
// image goes before the backlog of a rule.
func NextRound(
	queue []*messages.PendingImage, readyAt func(*messages.PendingImage) time.Time, now time.Time,
) (round []*messages.PendingImage) {
	queue = slices.Clone(queue)
	slices.SortStableFunc(queue, func(a, b *messages.PendingImage) int {
		return cmp.Or(readyAt(a).Compare(readyAt(b)), cmp.Compare(a.RemainingBytes, b.RemainingBytes))
	})
	turns := map[string]int{}
	for _, p := range queue {
		if !readyAt(p).After(now) && turns[p.Tenant] < turnsPerTenant {
			turns[p.Tenant]++
			round = append(round, p)
		}
	}
	return round
}
