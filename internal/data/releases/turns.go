package releases

import (
	"context"
	"time"

	"tiercel/cluster/model"
	"tiercel/internal/data/credit"
)

// turnTimeout is much shorter than the timeout of a request, so that a read has time left when it gets its turn.
const turnTimeout = 10 * time.Second

// Pool shares turns between owners. *credit.Pool implements it, and describes the methods.
type Pool interface {
	Wait(ctx context.Context, owner string, n int64) error
	Release(owner string, n int64)
}

// TakeListingTurn waits until so many files may be read. The caller must call done unless there is an error.
func (s Service) TakeListingTurn(ctx context.Context, files uint64) (done func(), _ error) {
	if s.Turns == nil || files <= model.MaxListLimit {
		return func() {}, nil
	}
	ctx, cancel := s.env().Timeout(ctx, turnTimeout)
	defer cancel()
	owner := credit.OwnerOf(ctx, s.Tenant)
	if s.Turns.Wait(ctx, owner, 1) != nil {
		return nil, model.Errorf(model.CodeOverloaded, "release",
			"this node is busy with other requests for whole directories; try again")
	}
	return func() { s.Turns.Release(owner, 1) }, nil
}
