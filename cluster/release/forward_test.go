package release

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/messages"
)

func TestMovesForward_OnlyToAReleaseThatWasNeverPassed(t *testing.T) {
	v := func(n byte) *messages.Release { return &messages.Release{Id: string(rune('0' + n)), Order: uint64(n)} }
	assert.True(t, MovesForward(v(2), v(3), v(2), 2), "a publish")
	assert.True(t, MovesForward(v(2), v(3), nil, 2), "a publish without a parent")
	assert.True(t, MovesForward(v(1), v(3), v(1), 2), "a publish after a rollback")
	assert.True(t, MovesForward(v(2), v(4), v(3), 2), "two publishes over a link")
	assert.True(t, MovesForward(v(2), &messages.Release{Order: 3, PushedTo: "dev"}, v(1), 2), "a promotion")
	assert.False(t, MovesForward(v(2), v(1), nil, 2), "a rollback")
	assert.False(t, MovesForward(v(1), v(2), v(1), 2), "its reversal")
	assert.False(t, MovesForward(v(2), v(3), v(1), 2), "a rollback and a publish over a link")
	assert.False(t, MovesForward(nil, v(3), nil, 2), "the current release was deleted")
}
