package main

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cmd/tiercel/internal/cli"
)

func TestLinkCompare_WaitsAndSucceedsOnlyIfNothingDiffers(t *testing.T) {
	for end, want := range map[string]int{
		`{"comparison":{"checked":2}}`:                 cli.ExitDone,
		`{"comparison":{"checked":2,"differences":1}}`: cli.ExitFailed,
		`{"comparison":{"checked":2},"held":1}`:        cli.ExitFailed,
		`{"comparing":true,"paused":true}`:             cli.ExitFailed,
	} {
		c := newShell(t)
		c.server.Say("POST /cluster/links/dr/compare", said(`{"comparing":true,"comparison":{"checked":1}}`))
		c.server.Say("GET /cluster/links/dr", said(end))
		assert.Equal(t, want, c.run("link", "compare", "dr").status, end)
	}
}
