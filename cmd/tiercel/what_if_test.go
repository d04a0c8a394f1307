package main

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cmd/tiercel/internal/cli"
)

func TestWhatIf_ExitsWithZeroOnlyIfTheLossIsKnownToBeSafe(t *testing.T) {
	for answer, status := range map[string]int{
		`{"writable":true,"by_tier":{"1":{},"2":{},"3":{"unreadable_files":1}}}`: cli.ExitDone,
		`{"writable":true,"by_tier":{"1":{},"2":{"unreadable_files":1}}}`:        cli.ExitFailed,
		`{"writable":true,"by_tier":{"1":{"unreadable_bytes":1},"2":{}}}`:        cli.ExitFailed,
		`{"writable":true,"by_tier":{"1":{"unreadable_files":"many"},"2":{}}}`:   cli.ExitFailed,
		`{"writable":false,"by_tier":{"1":{},"2":{}}}`:                           cli.ExitFailed,
		`{"writable":true}`: cli.ExitFailed,
	} {
		c := newShell(t)
		c.server.Say("GET /cluster/what-if", said(answer))
		assert.Equal(t, status, c.run("what-if", "--lose", "rack:a", "--lose", "disk:w:/a,b").status, answer)
		assert.Equal(t, "GET /cluster/what-if?lose=rack%3Aa&lose=disk%3Aw%3A%2Fa%2Cb", c.server.Asked[0].Line)
		assert.Equal(t, status, c.run("what-if", "--lose", "rack:a", "--output", "json").status, answer)
		assert.Equal(t, cli.ExitUsage, c.run("what-if").status)
	}
}

func TestStatus_SaysWhatIsSurvivedInOneSentence(t *testing.T) {
	for survives, want := range map[string]string{
		`{"disks":2,"hosts":2,"racks":1}`: "the loss of any 2 disks, 2 hosts or 1 rack, but not of a datacenter\n",
		`{"disks":1}`:                     "the loss of any 1 disk, but not of a host\n",
		`{}`:                              "may not survive the loss of a single disk",
		`{"disks":-1,"hosts":-1}`:         "unavailable now",
	} {
		c := newShell(t)
		c.server.Say("GET /cluster/status", said(`{"state":"healthy","survives":`+survives+`}`))
		assert.Contains(t, c.must("status"), want)
	}
}
