package backlog

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/internal/env"
)

const (
	mib     = 1 << 20
	mibTime = 250 * time.Millisecond // to store one MiB
)

// node stores parts one after the other, in the virtual time of synctest.
type node struct {
	*Backlog
	sync.WaitGroup
	ctx      context.Context
	link     chan struct{}
	noMaster atomic.Bool
}

func onNode(t *testing.T, test func(*testing.T, *node)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		n := &node{ctx: ctx, link: make(chan struct{}, 1)}
		n.Backlog = New(env.Live{}, func() (bool, string) { return !n.noMaster.Load(), "" })
		test(t, n)
		cancel()
		n.Wait()
		assert.Empty(t, n.queues)
	})
}

func (n *node) elapse(d time.Duration) {
	select {
	case <-time.After(d):
	case <-n.ctx.Done():
	}
}

// client leaves after its timeout, or after a wait of idleTimeout. The node notices that only when it reads.
type client struct {
	owner                         string
	size                          int64
	mibTime, timeout, idleTimeout time.Duration
}

func (n *node) put(c client) (completed bool) {
	deadline, u := time.Now().Add(cmp.Or(c.timeout, time.Hour)), n.Open(c.owner, c.size)
	defer func() { u.Close(completed) }()
	var parts sync.WaitGroup
	defer parts.Wait()
	for left := c.size; left > 0; {
		idleDeadline := time.Now().Add(cmp.Or(c.idleTimeout, time.Hour))
		bytes, err := u.Await(n.ctx, min(left, 2*mib))
		for range bytes / packetBytes {
			n.elapse(cmp.Or(c.mibTime, mibTime/2) * packetBytes / mib)
			u.Received(packetBytes)
		}
		if cmp.Or(err, n.ctx.Err()) != nil || time.Now().After(deadline) || time.Now().After(idleDeadline) {
			return false
		}
		left -= bytes
		done := u.Send(bytes)
		parts.Go(func() {
			n.link <- struct{}{}
			n.elapse(mibTime * time.Duration(bytes) / mib)
			<-n.link
			done(true)
		})
	}
	parts.Wait()
	return time.Now().Before(deadline)
}

// offer starts clients at factor times the rate of the link until the test ends. It counts the completed bytes.
func (n *node) offer(factor float64, c client) *atomic.Int64 {
	var bytes atomic.Int64
	n.Go(func() {
		for n.ctx.Err() == nil {
			n.Go(func() {
				if n.put(c) {
					bytes.Add(c.size)
				}
			})
			n.elapse(time.Duration(float64(c.size) / mib * float64(mibTime) / factor))
		}
	})
	return &bytes
}

// crowd starts clients at the same time.
func (n *node) crowd(count int, c client) {
	for range count {
		n.Go(func() { n.put(c) })
	}
	synctest.Wait()
}

func TestGoodputLevelsOffUnderOverload(t *testing.T) {
	for _, factor := range []float64{1.2, 2, 10} {
		for _, size := range []int64{2, 8, 16} {
			t.Run(fmt.Sprintf("%g times, %d MiB", factor, size), func(t *testing.T) {
				onNode(t, func(t *testing.T, n *node) {
					bytes := n.offer(factor, client{size: size * mib, timeout: 20 * time.Second})
					n.elapse(500 * mibTime)
					assert.GreaterOrEqual(t, bytes.Load()/mib, int64(450))
				})
			})
		}
	}
}

func TestImpatientClientsCompleteUnderOverload(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		bytes := n.offer(10, client{size: 2 * mib, timeout: 12 * mibTime})
		n.elapse(500 * mibTime)
		assert.GreaterOrEqual(t, bytes.Load()/mib, int64(450))
	})
}

func TestFailedPartsDoNotWidenTheWindow(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		u := n.Open("", mib)
		defer u.Close(false)
		u.Send(mib)(false)
		assert.Zero(t, u.queue.drain(time.Now(), 0))
	})
}

func TestAfterAnOverloadANewUploadOvertakesAbandonedOnes(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		n.crowd(1000, client{size: 8 * mib, timeout: growthPeriod})
		n.elapse(2 * growthPeriod)
		assert.True(t, n.put(client{size: 8 * mib, timeout: 10 * time.Second}))
	})
}

func TestPatientWritersAreNeitherRejectedNorLeftIdle(t *testing.T) {
	for _, size := range []int64{2, 16, 80} {
		onNode(t, func(t *testing.T, n *node) {
			for range 64 {
				n.Go(func() {
					for range 2 {
						assert.True(t, n.put(client{size: size * mib, idleTimeout: time.Minute}), "%d MiB", size)
					}
				})
			}
			n.Wait()
		})
	}
}

func TestOtherClientsDelayAnUploadOnlyBriefly(t *testing.T) {
	for name, others := range map[string]func(*node){
		"stalled":         func(n *node) { n.crowd(500, client{size: 8 * mib, mibTime: 10 * time.Minute}) },
		"slow":            func(n *node) { n.crowd(20, client{size: 8 * mib, mibTime: 10 * time.Second}) },
		"with huge files": func(n *node) { n.crowd(8, client{size: 1 << 40}) },
	} {
		onNode(t, func(t *testing.T, n *node) {
			others(n)
			for range 10 {
				assert.True(t, n.put(client{size: 2 * mib, timeout: 10 * time.Second}), name)
			}
		})
	}
}

func TestAnAdmittedHugeUploadContinuesUnderOverload(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		n.Go(func() { n.elapse(time.Millisecond); n.offer(2, client{size: 8 * mib, timeout: 20 * time.Second}) })
		assert.True(t, n.put(client{size: 100 * mib, idleTimeout: 10 * time.Second}))
	})
}

func TestOwnersShareTheLinkEqually(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		greedy, modest := n.offer(10, client{owner: "a", size: 8 * mib}), n.offer(1, client{owner: "b", size: 2 * mib})
		n.elapse(2 * time.Minute)
		assert.InEpsilon(t, greedy.Load(), modest.Load(), 0.25)
	})
}

func TestAFullQueueRejectsClientsThatAskFirstOrElseTheOldest(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		n.crowd(baseBytes/mib, client{size: mib})
		oldest := make(chan bool)
		go func() { oldest <- n.put(client{size: mib}) }()
		synctest.Wait()
		n.crowd(maxWaiting-2, client{size: mib})
		assert.NoError(t, n.Expect(""))
		n.crowd(1, client{size: mib})
		assert.Equal(t, model.CodeOverloaded, model.CodeOf(n.Expect("")))
		assert.NoError(t, n.Expect("other"))
		n.crowd(1, client{size: mib})
		assert.False(t, <-oldest)
	})
}

func TestWithoutAMasterUploadsDoNotWaitHere(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		n.link <- struct{}{}
		defer func() { <-n.link }()
		n.crowd(20, client{size: mib})
		n.noMaster.Store(true)
		u := n.Open("", mib)
		defer u.Close(false)
		ctx, cancel := context.WithTimeout(n.ctx, 3*recheckEvery)
		defer cancel()
		_, err := u.Await(ctx, mib)
		assert.NoError(t, err)
	})
}

func TestASlowClientDoesNotHoldTheWindowBeforeAnythingWasStored(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		n.crowd(1, client{size: 8 * mib, mibTime: 3 * time.Second})
		assert.True(t, n.put(client{size: 2 * mib, timeout: 3 * time.Second}))
	})
}

func TestAFailedPartLeavesTheWindow(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		failed := n.Open("", baseBytes)
		_, err := failed.Await(n.ctx, baseBytes)
		assert.NoError(t, err)
		done := failed.Send(baseBytes)
		other := n.Open("", mib) // keeps the queue alive, and the next upload from being the only one
		defer other.Close(false)
		done(false)
		failed.Close(false)

		next := n.Open("", mib)
		defer next.Close(false)
		ctx, cancel := context.WithTimeout(n.ctx, time.Second)
		defer cancel()
		_, err = next.Await(ctx, mib)
		assert.NoError(t, err)
	})
}

// panickingWaits is an Env in which a wait panics unless it has already ended.
type panickingWaits struct{ env.Live }

func (e panickingWaits) WaitFor(ctx context.Context, d time.Duration, signal <-chan struct{}) bool {
	if len(signal) == 0 {
		panic("interrupted")
	}
	return e.Live.WaitFor(ctx, d, signal)
}

func TestClose_RemovesAnUploadWhoseWaitHasPanicked(t *testing.T) {
	for name, started := range map[string]bool{"first part": false, "later part": true} {
		t.Run(name, func(t *testing.T) {
			b := New(panickingWaits{}, func() (bool, string) { return true, "" })
			sender, waiter := b.Open("", 100*mib), b.Open("", 100*mib)
			_, err := sender.Await(t.Context(), mib)
			assert.NoError(t, err)
			done := sender.Send(50 * mib) // fills the window
			other := sender
			if started {
				waiter, other = sender, waiter
			}
			assert.PanicsWithValue(t, "interrupted", func() { _, _ = waiter.Await(t.Context(), mib) })

			waiter.Close(false)
			done(false)
			assert.Zero(t, other.queue.waiting())
			assert.Zero(t, other.queue.reading, "a closed upload was granted a part")
			other.Close(false)
			assert.Empty(t, b.queues)
		})
	}
}
