package main

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestLinkCompare_WaitsAndSucceedsOnlyIfNothingDiffers(t *testing.T) {
	for end, want := range map[string]int{
		`{"comparison":{"checked":2}}`:                 exitDone,
		`{"comparison":{"checked":2,"differences":1}}`: exitFailed,
		`{"comparison":{"checked":2},"held":1}`:        exitFailed,
		`{"comparing":true,"paused":true}`:             exitFailed,
	} {
		c := newCLI(t)
		c.server.Say("POST /cluster/links/dr/compare", said(`{"comparing":true,"comparison":{"checked":1}}`))
		c.server.Say("GET /cluster/links/dr", said(end))
		assert.Equal(t, want, c.run("link", "compare", "dr").status, end)
	}
}
