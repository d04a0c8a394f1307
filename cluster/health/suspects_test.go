package health

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestSuspects_AreTriedAgainAfterPausesThatGrow(t *testing.T) {
	var s Suspects
	now := time.Unix(1000, 0)
	assert.Empty(t, s.Reason("a"))
	for _, seconds := range []int{3, 6, 12, 24, 48, 60, 60} {
		wait := time.Duration(seconds) * time.Second
		assert.Equal(t, wait, s.Suspect("a", "b", "it is silent", now))
		assert.Zero(t, s.Suspect("a", "c", "it is silent", now), "nothing new")
		s.MarkAlive("a", now.Add(wait-1))
		assert.Equal(t, "it is silent", s.Reason("a"))
		now = now.Add(wait)
		s.MarkAlive("a", now)
		assert.Empty(t, s.Reason("a"))
		now = now.Add(time.Second)
	}
	now = now.Add(resetAfter)
	assert.Equal(t, suspectFor, s.Suspect("a", "", "it is silent", now), "it was well for a while")
}

func TestSuspects_WhatTheySayOfOthersIsNotBelieved(t *testing.T) {
	var s Suspects
	now := time.Unix(1000, 0)
	assert.NotZero(t, s.Suspect("a", "b", "it is silent", now))
	assert.Zero(t, s.Suspect("b", "a", "it is silent", now))
	assert.Empty(t, s.Reason("b"))
	assert.NotZero(t, s.Suspect("b", "c", "it is silent", now), "others are")
}
