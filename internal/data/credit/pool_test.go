package credit

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/internal/env"
)

func TestAllows(t *testing.T) {
	for _, c := range []struct {
		name          string
		held, n, free int64
		want          bool
	}{
		{"up to three quarters alone", 74, 1, 26, true},
		{"no more than that", 75, 1, 25, false},
		{"a newcomer after that", 0, 1, 25, true},
		{"a newcomer takes all that is left", 0, 25, 25, true},
		{"nobody takes more than is free", 0, 26, 25, false},
		{"one large step does not pass the limit", 10, 70, 90, false},
	} {
		assert.Equal(t, c.want, Allows(c.held, c.n, c.free), c.name)
	}
}

func takeAll(p *Pool, owner string) (n int) {
	for p.Try(owner, 1) {
		n++
	}
	return n
}

func TestPool_EachOwnerLeavesRoomForTheNext(t *testing.T) {
	p := NewPool(env.Live{}, 1024)
	assert.Equal(t, []int{768, 192, 48}, []int{takeAll(p, "a"), takeAll(p, "b"), takeAll(p, "c")})
}

func TestPool_BusyOwnersConvergeOnEqualParts(t *testing.T) {
	p := NewPool(env.Live{}, 700)
	takeAll(p, "a")
	takeAll(p, "b")
	for range 1000 {
		for _, owner := range []string{"a", "b"} {
			p.Release(owner, 1)
			takeAll(p, owner)
		}
	}
	assert.InDelta(t, 300, p.held["a"], 3)
	assert.InDelta(t, 300, p.held["b"], 3)
}

func TestPool_AWaiterHoldsUpOnlyItsOwner(t *testing.T) {
	p := NewPool(env.Live{}, 100)
	require.True(t, p.Try("a", 70))
	wait := func(ctx context.Context) chan error {
		done := make(chan error, 1)
		go func() { done <- p.Wait(ctx, "a", 10) }()
		require.Eventually(t, func() bool {
			p.mu.Lock()
			defer p.mu.Unlock()
			return len(p.waiting) == 1
		}, time.Minute, time.Millisecond)
		return done
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := wait(ctx)
	assert.False(t, p.Try("a", 1))
	require.NoError(t, p.Wait(t.Context(), "b", 5))
	cancel()
	assert.ErrorIs(t, <-done, context.Canceled)

	done = wait(t.Context())
	p.Release("a", 70)
	require.NoError(t, <-done)
	p.Release("a", 10)
	p.Release("b", 5)
	assert.Equal(t, int64(100), p.free)
	assert.Empty(t, p.held)
	assert.Empty(t, p.waiting)
}

func TestPool_ACancelledWaiterUnblocksTheNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPool(env.Live{}, 100)
		require.True(t, p.Try("a", 50))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		go func() { assert.Error(t, p.Wait(ctx, "a", 50)) }()
		synctest.Wait()
		require.NoError(t, p.Wait(t.Context(), "a", 1))
		assert.Error(t, ctx.Err(), "it does not overtake")
	})
}

// cancelledWait always sees the cancellation before the signal.
type cancelledWait struct{ env.Live }

func (cancelledWait) Wait(ctx context.Context, _ <-chan struct{}) error { return ctx.Err() }

func TestPool_AGrantThatRacesWithACancellationDoesNotLeak(t *testing.T) {
	p := NewPool(cancelledWait{}, 1)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	err := p.Wait(ctx, "a", 1)
	held, _ := p.Use()
	assert.Equal(t, err == nil, held == 1)
}

func TestPool_ServesTheOwnerThatHoldsLeastAndThenTheOldest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, served := NewPool(env.Live{}, 100), make(chan string)
		require.True(t, p.Try("a", 1) && p.Try("z", 99))
		for _, owner := range []string{"a", "c", "b"} {
			go func() {
				assert.NoError(t, p.Wait(t.Context(), owner, 60))
				served <- owner
				p.Release(owner, 60)
			}()
			synctest.Wait()
		}
		p.Release("z", 99)
		assert.Equal(t, "cba", <-served+<-served+<-served)
	})
}

func TestPool_OneReleaseServesAllWaitersThatFitAndNoCancelledOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPool(env.Live{}, 100)
		require.True(t, p.Try("z", 99))
		cancelled, cancel := context.WithCancel(t.Context())
		for i, ctx := range []context.Context{t.Context(), cancelled, t.Context()} {
			go func() { assert.Equal(t, ctx == cancelled, p.Wait(ctx, "a", 2<<i) != nil) }()
			synctest.Wait()
		}
		assert.False(t, p.Has("a", 1), "spare memory does not overtake a waiter")
		assert.True(t, p.Has("b", 1))
		cancel()
		synctest.Wait()
		p.Release("z", 99)
		synctest.Wait()
		held, _ := p.Use()
		assert.EqualValues(t, 2+8, held)
	})
}
