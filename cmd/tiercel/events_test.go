package main

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/clients/go/clienttest"
	"tiercel/cluster/warning"
)

func TestEvents_FollowGoesOnThroughFailuresAndShowsEachEventOnce(t *testing.T) {
	c := newShell(t)
	page := func(id int) clienttest.Answer {
		return said(fmt.Sprintf(`{"newest_id":%d,"events":[{"id":%[1]d,"at":"T","severity":"info","text":"x"}]}`, id))
	}
	c.server.Say("GET /cluster/events", page(4), clienttest.Answer{Status: 503, Body: "no_master"},
		said(`{"newest_id":3,"unchecked":true}`), page(5), page(9), said(`{"newest_id":2}`))
	o := c.run("events", "--follow")
	assert.Equal(t, "    4  T  info      x\n    5  T  info      x\n    9  T  info      x\n", o.stdout)
	assert.Contains(t, o.stderr, "no longer keeps events 6 to 8")
	assert.Contains(t, o.stderr, "none follows 9; was the cluster restored")
	assert.Equal(t, "GET /cluster/events?after=9&limit=1000", c.server.Asked[len(c.server.Asked)-1].Line)
}

func TestWhoami_ShowsTheToken(t *testing.T) {
	c := newShell(t)
	c.server.Say("GET /whoami", said(`{"authenticated":true,"name":"ci","role":"admin","tenant":"acme"}`))
	assert.Equal(t, "name     ci\nrole     admin\ntenant   acme\nexpires  never\n", c.must("whoami"))
}

func TestWarnings_AreListedInTheDocumentsAndTheirCommandsExist(t *testing.T) {
	page, err := os.ReadFile("../../docs/operations/warnings.md")
	require.NoError(t, err)
	table := strings.ReplaceAll(string(page), "`", "")
	assert.Len(t, warning.Kinds(), strings.Count(string(page), "\n| `"))
	c := newShell(t)
	for _, k := range warning.Kinds() {
		assert.Contains(t, table, fmt.Sprintf("| %s | %s | %s |", k.Code, k.Severity, k.Command))
		if args, ours := strings.CutPrefix(k.Command, "tiercel "); ours {
			words := strings.Fields(args)
			assert.Contains(t, c.must(append(words, "--help")...), "tiercel "+words[0])
		}
	}
}
