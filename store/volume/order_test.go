package volume

import (
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestInOrder_RunsTheWorkOfAVolumeOnceAndInSequence(t *testing.T) {
	var v Store
	var want, ran []int
	var calls []func() any
	for i := range 100 {
		want = append(want, i)
		calls = append(calls, v.InOrder(1, func() any {
			ran = append(ran, i)
			return i
		}))
	}
	assert.Equal(t, 0, v.InOrder(2, func() any { return len(ran) })(), "volumes are independent")

	var wg sync.WaitGroup
	for i, call := range slices.Backward(calls) {
		wg.Go(func() { assert.Equal(t, i, call()) })
	}
	wg.Wait()
	assert.Equal(t, want, ran)
	assert.Empty(t, v.lastSteps)
}

func TestInOrder_APanicDoesNotBlockLaterWork(t *testing.T) {
	var v Store
	failing := v.InOrder(1, func() any { panic("a bug") })
	later := v.InOrder(1, func() any { return "done" })
	assert.Panics(t, func() { failing() })
	assert.Equal(t, "done", later())
}
