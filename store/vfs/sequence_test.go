package vfs

import (
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestSequences_RunTheWorkOfAKeyOnceAndInOrder(t *testing.T) {
	var q Sequences[int]
	var want, ran []int
	var calls []func() any
	for i := range 100 {
		want = append(want, i)
		calls = append(calls, q.Append(1, func() any {
			ran = append(ran, i)
			return i
		}))
	}
	assert.Equal(t, 0, q.Append(2, func() any { return len(ran) })(), "keys are independent")

	var wg sync.WaitGroup
	for i, call := range slices.Backward(calls) {
		wg.Go(func() { assert.Equal(t, i, call()) })
	}
	wg.Wait()
	assert.Equal(t, want, ran)
	assert.Empty(t, q.last)
}

func TestSequences_APanicDoesNotBlockLaterWork(t *testing.T) {
	var q Sequences[int]
	failing := q.Append(1, func() any { panic("a bug") })
	later := q.Append(1, func() any { return "done" })
	assert.Panics(t, func() { failing() })
	assert.Equal(t, "done", later())
}
