package metrics

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/internal/env"
)

func TestOfMaster_NeverHangsAndShowsOnlyThePresentTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var term, reads atomic.Uint64
		answers := make(chan *int, 1)
		defer close(answers)
		m := &OfMaster[int]{
			Env: env.Live{}, Term: term.Load, Timeout: time.Second,
			Read: func() *int { reads.Add(1); return <-answers },
		}
		assert.Nil(t, m.Get())
		assert.Zero(t, reads.Load(), "a node that is not the master asks nobody")

		term.Store(3)
		answers <- new(7)
		assert.Equal(t, new(7), m.Get())
		assert.Equal(t, new(7), m.Get(), "the previous reading replaces one that hangs")
		term.Store(0)
		assert.Nil(t, m.Get(), "it has stepped down")
		term.Store(5)
		assert.Nil(t, m.Get(), "the reading is of an earlier term")
		assert.EqualValues(t, 2, reads.Load(), "reads do not pile up")

		answers <- nil
		synctest.Wait()
		answers <- new(8)
		assert.Equal(t, new(8), m.Get())
		<-time.After(maxAge)
		assert.Nil(t, m.Get(), "the reading is too old")
	})
}
