package env

import (
	"context"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestEach_MakesEveryCallWithinItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, calls := time.Now(), make([]int, 7)
		Each(Live{}, len(calls), 3, func(i int) { calls[i]++; <-time.After(time.Second) })
		assert.Equal(t, []int{1, 1, 1, 1, 1, 1, 1}, calls)
		assert.Equal(t, 3*time.Second, time.Since(began))
	})
}

func TestAll_AnErrorOrAPanicEndsTheOthersAndReachesTheCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var cancelled atomic.Int64
		all := func(fail func() error) error {
			return All(t.Context(), Live{}, 10, 3, func(ctx context.Context, i int) error {
				if i == 1 {
					synctest.Wait()
					return fail()
				}
				<-ctx.Done()
				cancelled.Add(1)
				return ctx.Err()
			})
		}
		assert.Equal(t, io.EOF, all(func() error { return io.EOF }))
		assert.EqualValues(t, 2, cancelled.Swap(0))

		caught := Catch(func() { _ = all(func() error { panic("bug") }) })
		require.NotNil(t, caught)
		assert.Equal(t, "bug", caught.Value)
		assert.EqualValues(t, 2, cancelled.Load())
	})
}

func TestGuard_WaitDoesNotReturnAfterAPanic(t *testing.T) {
	var reported *Panic
	caught := Catch(Guard{Live{}, func(p *Panic) { reported = p }}.Go(func() { panic("bug") }))
	require.NotNil(t, caught)
	assert.Same(t, reported, caught)
}

func TestEach_StartsNoCallAfterAPanicAndWaitsForTheRunningOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var finished atomic.Int64
		assert.Panics(t, func() {
			Each(Live{}, 10, 3, func(i int) {
				<-time.After(time.Duration(1+i) * time.Second)
				if i == 0 {
					panic("bug")
				}
				finished.Add(1)
			})
		})
		assert.EqualValues(t, 2, finished.Load())
	})
}

func TestAll_DoesNotReportSuccessForCallsThatACancellationPrevented(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	assert.Error(t, All(ctx, Live{}, 3, 1, func(ctx context.Context, _ int) error { return ctx.Err() }))
}
