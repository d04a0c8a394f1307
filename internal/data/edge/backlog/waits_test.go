package backlog

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/internal/data/credit"
	"tiercel/internal/env"
)

// await returns how long an upload has waited for a part, at most a minute.
func (n *node) await(u *Upload) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(n.ctx, time.Minute)
	defer cancel()
	began := time.Now()
	_, err := u.Await(ctx, mib)
	return time.Since(began), err
}

func TestOnlyAnAdmittedUploadBypassesAFullWindowBeforeItBecomesIdle(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		admitted, fresh := n.Open("", -1), n.Open("", mib)
		defer admitted.Close(false)
		defer fresh.Close(false)
		_, err := n.await(admitted)
		require.NoError(t, err)
		admitted.Send(baseBytes)

		time.AfterFunc(recheckEvery/2, func() { n.noMaster.Store(true) })
		time.AfterFunc(recheckEvery*3/2, func() { n.noMaster.Store(false) })
		_, err = n.await(fresh)
		assert.Equal(t, model.CodeOverloaded, model.CodeOf(err), "a failover does not open the window")
		assert.Zero(t, fresh.queue.waiting())

		waited, err := n.await(admitted)
		assert.NoError(t, err)
		assert.Equal(t, overdueAfter, waited)
	})
}

func TestAnUploadThatEndsWhileItReadsFreesTheWindowAtOnce(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		defer n.Open("", mib).Close(false) // so that no upload is the only one
		first, next := n.Open("", baseBytes), n.Open("", mib)
		defer next.Close(false)
		_, err := n.await(first)
		require.NoError(t, err)
		time.AfterFunc(readLease/10, func() { first.Close(false) })
		waited, err := n.await(next)
		assert.NoError(t, err)
		assert.Equal(t, readLease/10, waited)
	})
}

func TestAFloodOfOneOwnerRejectsNoUploadOfAnother(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		modest := client{owner: "modest", size: mib}
		n.crowd(20, modest)
		n.crowd(maxWaiting+20, client{owner: "greedy", size: mib})
		assert.Error(t, n.Expect("greedy"))
		assert.NoError(t, n.Expect("modest"))
		n.crowd(1, modest)
		assert.Equal(t, 21, n.queues["modest"].uploads)
	})
}

func TestAFloodOfOnePrincipalLeavesRoomAndTurnsForAnother(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		greedy := client{owner: credit.Owner("acme", "greedy"), size: mib}
		modest := client{owner: credit.Owner("acme", "modest"), size: mib, timeout: 10 * time.Second}
		n.crowd(200, greedy)
		completed := make(chan bool)
		go func() { completed <- n.put(modest) }()
		synctest.Wait()
		n.crowd(maxWaiting+20, greedy)
		assert.Error(t, n.Expect(greedy.owner))
		assert.NoError(t, n.Expect(modest.owner))
		assert.True(t, <-completed)
		go func() { completed <- n.put(modest) }()
		synctest.Wait()
		n.crowd(200, greedy)
		assert.True(t, <-completed, "neither the oldest nor the newest")
	})
}

// racingEnv lets a timer fire although it was stopped, and lets the first wait miss its signal.
type racingEnv struct {
	env.Live
	waited bool
}

func (e *racingEnv) After(d time.Duration, f func()) func() bool {
	e.Live.After(d, f)
	return func() bool { return false }
}

func (e *racingEnv) WaitFor(ctx context.Context, d time.Duration, signal <-chan struct{}) bool {
	first := !e.waited
	e.waited = true
	return !first && e.Live.WaitFor(ctx, d, signal)
}

func TestAGrantOutlivesARacingCancellationAndTheTimerOfThePreviousPart(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		n.env = &racingEnv{}
		u := n.Open("", 2*mib)
		defer u.Close(false)
		ctx, cancel := context.WithCancel(n.ctx)
		cancel()
		_, err := u.Await(ctx, mib)
		require.NoError(t, err)

		n.elapse(readLease / 2)
		u.Send(mib)(true)
		_, err = n.await(u)
		require.NoError(t, err)
		n.elapse(readLease / 2)
		synctest.Wait()
		assert.EqualValues(t, mib, u.queue.reading)
	})
}
