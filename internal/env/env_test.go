package env

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

// The simulator replaces Live, so no seed tests it.
func TestLive_AWaitEndsWithItsFirstEventAndSaysWhich(t *testing.T) {
	const soon, limit, late = time.Second, time.Minute, time.Hour
	type signal = <-chan struct{}
	var e Live
	sleep := func(ctx context.Context, _ signal) bool { return e.Sleep(ctx, limit) }
	wait := func(ctx context.Context, s signal) bool { return e.Wait(ctx, s) == nil }
	waitFor := func(ctx context.Context, s signal) bool { return e.WaitFor(ctx, limit, s) }
	for name, c := range map[string]struct {
		call                     func(context.Context, signal) bool
		signalled, timeout, took time.Duration
		want                     bool
	}{
		"Sleep":              {sleep, late, late, limit, true},
		"Sleep, cancelled":   {sleep, late, soon, soon, false},
		"Wait":               {wait, soon, late, soon, true},
		"Wait, cancelled":    {wait, late, soon, soon, false},
		"WaitFor":            {waitFor, soon, late, soon, true},
		"WaitFor, cancelled": {waitFor, late, soon, soon, false},
		"WaitFor, expired":   {waitFor, late, late, limit, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := e.Timeout(t.Context(), c.timeout)
			defer cancel()
			began, s := e.Now(), make(chan struct{})
			stop := e.After(c.signalled, func() { close(s) })
			assert.Equal(t, c.want, c.call(ctx, s), name)
			assert.Equal(t, c.took, e.Now().Sub(began), name)
			assert.Equal(t, c.signalled == late, stop(), name)
		})
	}
}

func TestLive_APanicReachesTheWaiterAndDoesNotEndTheProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var e Live
		e.Go(func() { panic("without a waiter") })
		e.After(0, func() { panic("in a timer") })
		caught := Catch(e.Go(func() { panic("bug") }))
		if assert.NotNil(t, caught) {
			assert.Equal(t, "bug", caught.Value)
		}
		e.Sleep(t.Context(), time.Second)
	})
}
