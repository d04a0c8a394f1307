package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cmd/tiercel/internal/cli"
)

const lifecycleRules = `{"tenant":"default","rules":[{"prefix":"/a/","evict":true,"keep_versions_seconds":7200},` +
	`{"prefix":"/a/log","move_to_tier":3}]}`

func TestLifecycleSet_KeepsTheTimeForOldVersionsUnlessItIsGiven(t *testing.T) {
	c := newShell(t)
	c.server.Say("GET /lifecycle", said(lifecycleRules))
	c.server.Say("PUT /lifecycle", said(lifecycleRules))
	for line, want := range map[string]string{
		"/a --expire-after 1h":               `"prefix":"/a/","expire_after_seconds":3600,"keep_versions_seconds":7200`,
		"/a --evict --keep-versions inherit": `"prefix":"/a/","evict":true`,
		"/a --keep-releases 3":               `"prefix":"/a/","keep_releases":3,"keep_versions_seconds":7200`,
		"/a --keep-versions forever":         `"prefix":"/a/","keep_versions_seconds":0`,
		"/a* --to-tier 3 --after 1d":         `"prefix":"/a","move_to_tier":3,"move_after_seconds":86400`,
	} {
		c.must(strings.Fields("lifecycle set " + line)...)
		assert.JSONEq(t, "{"+want+"}", c.server.Asked[len(c.server.Asked)-1].Body, line)
	}
	for line, want := range map[string]string{
		"/a": "give an action", "a --evict": "must start with /", "/a --after 1d": "needs --to-tier",
		"/a --evict --keep-releases 0": "must be from 1",
		"/a --to-tier 0":               "is not 1, 2 or 3", "/a --evict --expire-after=": "not a duration",
	} {
		o := c.run(strings.Fields("lifecycle set " + line)...)
		assert.Equal(t, cli.ExitUsage, o.status, line)
		assert.Contains(t, o.stderr, want, line)
	}
}

func TestLifecycleSet_KeepsTheNumberOfOldVersionsWhileTheyHaveATime(t *testing.T) {
	const rules = `{"rules":[{"prefix":"/a/","keep_versions_seconds":1,"keep_newest_versions":3}]}`
	c := newShell(t)
	c.server.Say("GET /lifecycle", said(rules))
	c.server.Say("PUT /lifecycle", said(rules))
	for flags, want := range map[string]string{
		"--evict":                  `"evict":true,"keep_versions_seconds":1,"keep_newest_versions":3`,
		"--keep-versions 1m":       `"keep_versions_seconds":60,"keep_newest_versions":3`,
		"--keep-newest-versions 5": `"keep_versions_seconds":1,"keep_newest_versions":5`,
		"--keep-newest-versions 0": `"keep_versions_seconds":1,"keep_newest_versions":0`,
		"--keep-versions forever":  `"keep_versions_seconds":0`,
	} {
		c.must(strings.Fields("lifecycle set /a " + flags)...)
		assert.JSONEq(t, `{"prefix":"/a/",`+want+"}", c.server.Asked[len(c.server.Asked)-1].Body, flags)
	}
	assert.Contains(t, c.run("lifecycle", "set", "/b", "--keep-newest-versions", "5").stderr, "needs a time")
}

func TestLifecycle_ShowsPrefixesAsRmTakesThem(t *testing.T) {
	c := newShell(t)
	c.server.Say("GET /lifecycle", said(lifecycleRules))
	assert.Equal(t,
		"TENANT PREFIX ACTIONS\ndefault /a/ evict, keep versions 2h\ndefault /a/log* move to tier 3 immediately",
		lines(c.must("lifecycle", "ls")))
	assert.Contains(t, c.run("lifecycle", "rm", "/a*").stderr, "has no rule for /a*")
}
