package credit

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/internal/env"
)

func TestListingTurn_AReadKeepsItAndAChangeHoldsItWhileItLists(t *testing.T) {
	pool := NewPool(env.Live{}, 8)
	var turn ListingTurn
	list := func() (done func()) {
		done, err := AwaitListingTurn(WithListingTurn(t.Context(), &turn), "acme", 0)
		require.NoError(t, err)
		return done
	}
	held := func() int64 {
		n, _ := pool.Use()
		return n
	}

	turn.Begin(pool, true)
	list()()
	assert.EqualValues(t, 1, held(), "a read")
	late := list()
	turn.End()
	assert.Zero(t, held())

	turn.Begin(pool, false)
	outer := list()
	list()()
	late()
	assert.EqualValues(t, 1, held(), "neither an inner listing nor an earlier request ends the turn")
	outer()
	assert.Zero(t, held(), "a change")
}
