package releases

import (
	"context"
	"time"

	"tiercel/cluster/model"
)

// turnTimeout is much shorter than the timeout of a request. Otherwise requests would get their turns just before they
// time out, and leave their commands queued in the log.
const turnTimeout = 10 * time.Second

// Turns limits the requests of one node whose cost grows with the size of a directory. The zero value has no limits.
type Turns struct {
	Changes  Pool // commands that block the catalog for up to model.MaxAtomicFiles files
	Listings Pool // reads that hold more than a page of files in memory
}

// Pool shares turns between tenants. *credit.Pool implements it, and describes the methods.
type Pool interface {
	Wait(ctx context.Context, owner string, n int64) error
	Release(owner string, n int64)
}

// takeTurn waits for a turn of a pool, which may be nil. The caller must call done unless there is an error.
func (s Service) takeTurn(ctx context.Context, pool Pool) (done func(), _ error) {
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
	return s.takeTurn(ctx, s.Turns.Listings)
}
