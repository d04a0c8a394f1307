package releases

import (
	"context"
	"time"

	"tiercel/cluster/model"
	"tiercel/internal/credit"
)

// turnTimeout is much shorter than the timeout of a request. Otherwise requests would get their turns just before they
// time out, and leave their commands queued in the log.
const turnTimeout = 10 * time.Second

// Turns limits the requests of one node whose cost grows with the size of a directory. The zero value has no limits.
type Turns struct {
	changes  *credit.Pool // commands that block the catalog for up to model.MaxReleaseFiles files
	listings *credit.Pool // reads that hold more than a page of files in memory
}

// NewTurns returns limits that allow a tenant one change and three listings at a time.
func NewTurns() Turns { return Turns{changes: credit.NewPool(2), listings: credit.NewPool(4)} }

// takeTurn waits for a turn of a pool, which may be nil. The caller must call done unless there is an error.
func (s Service) takeTurn(ctx context.Context, pool *credit.Pool) (done func(), _ error) {
	if pool == nil {
		return func() {}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, turnTimeout)
	defer cancel()
	if pool.Wait(ctx, s.Tenant, 1) != nil {
		return nil, model.Errorf(model.CodeOverloaded, "release",
			"this node is busy with other requests for whole directories; try again")
	}
	return func() { pool.Release(s.Tenant, 1) }, nil
}

// takeListingTurn is takeTurn for a read of so many files.
func (s Service) takeListingTurn(ctx context.Context, files uint64) (done func(), _ error) {
	if files <= model.MaxListLimit {
		return func() {}, nil
	}
	return s.takeTurn(ctx, s.Turns.listings)
}
