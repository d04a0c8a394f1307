package releases

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/internal/env"
	"tiercel/messages"
)

// leaseLog records the leases that reach the log.
type leaseLog struct {
	Store
	entries []uint64
	err     error
}

func (s *leaseLog) ChangeRelease(_ context.Context, m *messages.ChangeRelease) (*messages.CommandResult, error) {
	s.entries = append(s.entries, m.Lease)
	return &messages.CommandResult{Id: m.Lease}, s.err
}

type setClock struct {
	env.Live
	now *time.Time
}

func (c setClock) Now() time.Time { return *c.now }

func TestLeases_AllRequestsShareOneThatIsRenewedEveryFewMinutes(t *testing.T) {
	now, log := time.Unix(1e9, 0), new(leaseLog)
	l := NewLeases(setClock{now: &now})
	hold := func(tenant string) error {
		return l.Hold(t.Context(), Service{Store: log, Tenant: tenant}, &messages.Release{Id: "1"})
	}
	for range 10 { // minutes
		var requests sync.WaitGroup
		for range 8 {
			requests.Go(func() { assert.NoError(t, hold("a")) })
		}
		requests.Wait()
		now = now.Add(time.Minute)
	}
	id := log.entries[0]
	assert.Equal(t, []uint64{id, id, id, id}, log.entries)

	log.entries, log.err = nil, model.Errorf(model.CodeOverloaded, "lease", "too many")
	assert.NoError(t, hold("b"), "a read does not depend on the lease")
	assert.NoError(t, hold("b"))
	assert.Len(t, log.entries, 1, "each tenant has its own lease, and a failure is not retried immediately")

	now = now.Add(retryInterval)
	log.err = model.Errorf(model.CodeNotFound, "lease", "gone").With(model.DetailReason, model.ReasonNoRelease)
	assert.True(t, IsGone(hold("b")))
	assert.True(t, IsGone(hold("b")))
}

func TestLeases_ACancelledRequestLeavesTheLeaseToTheNext(t *testing.T) {
	now, log := time.Unix(1e9, 0), &leaseLog{err: context.Canceled}
	l, s, r := NewLeases(setClock{now: &now}), Service{Store: log}, &messages.Release{Id: "1"}
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	assert.Error(t, l.Hold(cancelled, s, r))

	log.entries, log.err = nil, nil
	assert.NoError(t, l.Hold(t.Context(), s, r))
	assert.Len(t, log.entries, 1, "the release is read without a lease")
}
