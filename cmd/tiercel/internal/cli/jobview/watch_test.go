package jobview

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cmd/tiercel/internal/cli"
)

func TestJobBar_ShowsTheSumOfTheJobs(t *testing.T) {
	var out strings.Builder
	v := &watchView{
		c: &cli.Call{App: &cli.App{Stdout: &out}}, bar: cli.NewProgressBar(&out, 1), lastPrinted: map[string]string{},
	}
	j := Job{JobID: "9", Kind: "drain", Subject: "n-1", State: "running"}
	j.Progress.DoneBytes, j.Progress.TotalBytes = 1024, 4096
	require.NoError(t, v.job(&j))
	v.draw([]Job{j})
	assert.Contains(t, out.String(), "drain 9 of n-1 running")
	assert.Contains(t, out.String(), "1.0/4.0 KiB")
	v.draw([]Job{j, j})
	assert.Contains(t, out.String(), "2 jobs")
	j.State = "done"
	require.NoError(t, v.job(&j))
	v.finish()
	assert.Contains(t, out.String(), "drain 9 of n-1: done")
}
