package edge

import (
	"context"
	"crypto/rand"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/internal/data/credit"
	"tiercel/internal/env"
)

func ready() (bool, string) { return true, "" }

// fill takes the credit that bodies of a size can have, in buffers of a class, each for another tenant.
func fill(c *Client, from credit.Part, class int) (held []*buffer) {
	for {
		b := c.credit.try(rand.Text(), from, class)
		if b == nil {
			return held
		}
		held = append(held, b)
	}
}

func TestCredit_OnlySharedCreditMakesABufferLarger(t *testing.T) {
	client := &Client{credit: newCredit(env.Live{}, 0), cfg: Config{Ready: ready}}
	for class := len(classes) - 1; class >= 0; class-- { // to the last byte
		fill(client, credit.Shared, class)
	}
	for _, size := range []int64{credit.WholeBytes, credit.SmallBytes, -1} {
		b, err := client.buffer(t.Context(), rand.Text(), credit.For(size), min(classFor(size), 1))
		require.NoError(t, err, "a body of %d bytes has a reserve", size)
		_, grown := client.credit.grow(b)
		assert.False(t, grown)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := client.buffer(ctx, rand.Text(), credit.Shared, 0)
	assert.Equal(t, model.CodeOverloaded, model.CodeOf(err))
}

func TestCredit_IsWholeAgainWhenEveryBufferIsBack(t *testing.T) {
	c := &Client{credit: newCredit(env.Live{}, 0)}
	for range 2 {
		var all []*buffer
		counts := []int{}
		for from := credit.Whole; from <= credit.Shared; from++ {
			held := fill(c, from, 0)
			all, counts = append(all, held...), append(counts, len(held))
		}
		assert.Equal(t, []int{
			(4*model.MaxExtentBytes + 4*model.MaxExtentBytes/16) / classes[0],
			4 * model.MaxExtentBytes / 16 / classes[0], 0,
		}, counts)
		for i, b := range all {
			if i%2 == 0 {
				c.credit.release(b)
			} else {
				c.credit.abandon(b)
			}
		}
	}
}

func TestCrowded_UntilNoBodyHasWaitedForLong(t *testing.T) {
	c := &Client{credit: newCredit(env.Live{}, 0), cfg: Config{Ready: ready}}
	held := fill(c, credit.Shared, len(classes)-1)
	require.Len(t, held, 4)
	assert.False(t, c.Crowded(), "all is in use, and nobody waits")

	got := make(chan error)
	wait := func(timeout time.Duration) {
		c.credit.crowdedAfter = timeout
		go func() {
			_, err := c.buffer(t.Context(), rand.Text(), credit.Shared, len(classes)-1)
			got <- err
		}()
	}
	wait(0)
	require.Eventually(t, c.Crowded, time.Minute, time.Millisecond)
	wait(0)
	require.Eventually(t, func() bool { return c.credit.starved.Load() == 2 }, time.Minute, time.Millisecond)
	c.credit.release(held[0])
	require.NoError(t, <-got)
	assert.True(t, c.Crowded(), "one got some a moment ago, and another still waits")
	c.credit.release(held[1])
	require.NoError(t, <-got)
	require.Eventually(t, func() bool { return !c.Crowded() }, time.Minute, time.Millisecond)

	wait(time.Hour)
	c.credit.release(held[2])
	require.NoError(t, <-got)
	assert.False(t, c.Crowded(), "a short wait is no shortage")
}

func TestBuffer_WithoutAMasterWhoeverFindsTheQueueFullIsToldAtOnce(t *testing.T) {
	ready := false
	c := &Client{
		credit: newCredit(env.Live{}, 0),
		cfg:    Config{Ready: func() (bool, string) { return ready, "a master is being elected" }},
	}
	var held []*buffer
	for range 4 {
		b, err := c.buffer(t.Context(), rand.Text(), credit.Shared, len(classes)-1)
		require.NoError(t, err, "queued as far as the memory goes")
		held = append(held, b)
	}
	_, err := c.buffer(t.Context(), rand.Text(), credit.Shared, 0)
	assert.Equal(t, model.CodeNoMaster, model.CodeOf(err))
	assert.ErrorContains(t, err, "a master is being elected")

	ready = true // then it is only a matter of time
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	_, err = c.buffer(ctx, rand.Text(), credit.Shared, 0)
	assert.Equal(t, model.CodeOverloaded, model.CodeOf(err))
	c.credit.release(held[0])
	_, err = c.buffer(t.Context(), rand.Text(), credit.Shared, 0)
	assert.NoError(t, err)
}

func TestCredit_OneTenantLeavesMemoryToAnother(t *testing.T) {
	c := newCredit(env.Live{}, 256<<20)
	for class := len(classes) - 1; class >= 0; class-- {
		for c.try("slow", credit.Small, class) != nil {
		}
	}
	b := c.try("other", credit.Shared, 0)
	require.NotNil(t, b)
	for range len(classes) - 1 {
		b, _ = c.grow(b)
	}
	assert.Equal(t, model.MaxExtentBytes, classes[b.class])
}
