package backup

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/internal/data/recovery"
)

func TestRecoverSteps_SayWhichNodeIsStartedWhen(t *testing.T) {
	dirs := []recovery.DirReport{{Name: "/a", Voter: true}, {Name: "/b"}, {Name: "/c"}, {Name: "/d"}}
	for _, c := range []struct {
		name        string
		report      recovery.Report
		says, never []string
	}{
		{"alone", recovery.Report{Generation: 2, Dirs: dirs[:1]}, []string{"1. start /a first"},
			[]string{"--join", "remove"}},
		{"two", recovery.Report{Generation: 2, Dirs: dirs[:2]},
			[]string{"2. when it is ready, start /b with --join HOST:PORT"}, []string{"any order"}},
		{"four", recovery.Report{Generation: 2, Dirs: dirs}, []string{"start /b, /c and /d (in any order) with --join"},
			[]string{"remove"}},
		{"some are elsewhere", recovery.Report{Generation: 2, Dirs: dirs[:1], Absent: []model.NodeID{"n-1"}},
			[]string{
				"2. start the workers that were not named here", oldVoter,
				"3. a worker of the catalog that never comes back: 'tiercel workers rm WORKER'",
			}, []string{"when it is ready"}},
		{"one worker", recovery.Report{Dirs: dirs[1:2]},
			[]string{"1. make sure that the cluster runs", "2. start /b with --join"}, []string{"first,", "any order"}},
	} {
		o := &bytes.Buffer{}
		c.report.Done = true
		require.NoError(t, reportRecovery(&cli.Call{App: &cli.App{Stdout: o}}, &c.report, true))
		for _, text := range c.says {
			assert.Contains(t, o.String(), text, c.name)
		}
		for _, text := range c.never {
			assert.NotContains(t, o.String(), text, c.name)
		}
	}
}
