package releases

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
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

// slowLeases resolves each request to a new release, and takes the result of each lease from a channel.
type slowLeases struct {
	Store
	resolved int
	results  chan error
}

func (s *slowLeases) Query(context.Context, *messages.Query) (*messages.QueryReply, error) {
	s.resolved++
	return &messages.QueryReply{Release: &messages.Release{Id: strconv.Itoa(s.resolved)}}, nil
}

func (s *slowLeases) ChangeRelease(context.Context, *messages.ChangeRelease) (*messages.CommandResult, error) {
	return &messages.CommandResult{}, <-s.results
}

func TestLeases_NoResponsePrecedesTheLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, store, done := NewLeases(env.Live{}), &slowLeases{results: make(chan error)}, make(chan error, 2)
		for range 2 {
			go func() { done <- l.Hold(t.Context(), Service{Store: store}, &messages.Release{Id: "1"}) }()
		}
		synctest.Wait()
		assert.Empty(t, done)
		store.results <- nil
		assert.NoError(t, errors.Join(<-done, <-done))
	})
}

func TestLeases_GetResolvesAgainIfTheReleaseIsDeleted(t *testing.T) {
	gone := model.Errorf(model.CodeNotFound, "lease", "gone").With(model.DetailReason, model.ReasonNoRelease)
	get := func(deletions int) (*messages.Release, error) {
		store := &slowLeases{results: make(chan error, deletions)}
		for range deletions {
			store.results <- gone
		}
		close(store.results)
		return NewLeases(env.Live{}).Get(t.Context(), Service{Store: store}, "/m/", model.LatestRelease)
	}
	r, err := get(1)
	assert.NoError(t, err)
	assert.Equal(t, "2", r.GetId())
	_, err = get(readAttempts)
	assert.Equal(t, model.CodeUnavailable, model.CodeOf(err), "a client would not retry not_found")
}

func TestLeases_LeaseEachReleaseAndRememberALimitedNumber(t *testing.T) {
	l, log := NewLeases(env.Live{}), new(leaseLog)
	for i := range maxLeased + 1 {
		assert.NoError(t, l.Hold(t.Context(), Service{Store: log}, &messages.Release{Id: strconv.Itoa(i)}))
	}
	assert.Equal(t, maxLeased+1, len(log.entries))
	assert.LessOrEqual(t, len(l.leased), maxLeased)
}

func TestLeases_ALeaseThatTimesOutDelaysOnlyOneRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, store := NewLeases(env.Live{}), &script{outcomes: []outcome{{code: model.CodeDeadlineExceeded}}}
		for range 2 {
			ctx, cancel := context.WithTimeout(t.Context(), 2*retryInterval)
			assert.NoError(t, l.Hold(ctx, Service{Store: store}, &messages.Release{Id: "1"}))
			cancel()
		}
		assert.Equal(t, 1, store.calls)
	})
}
