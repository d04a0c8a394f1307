package serial

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/google/pprof/profile"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// profileOf returns a profile with 10 ms for each stack. A stack begins with its outermost function.
func profileOf(t *testing.T, stacks ...string) []byte {
	p := &profile.Profile{
		SampleType: []*profile.ValueType{{Type: "samples", Unit: "count"}, {Type: "cpu", Unit: "nanoseconds"}},
	}
	for _, stack := range stacks {
		sample := &profile.Sample{Value: []int64{1, 10e6}}
		for name := range strings.FieldsSeq(stack) {
			id := uint64(len(p.Function) + 1)
			function := &profile.Function{ID: id, Name: name}
			location := &profile.Location{ID: id, Line: []profile.Line{{Function: function}}}
			p.Function = append(p.Function, function)
			p.Location = append(p.Location, location)
			sample.Location = append([]*profile.Location{location}, sample.Location...)
		}
		p.Sample = append(p.Sample, sample)
	}
	var encoded bytes.Buffer
	require.NoError(t, p.Write(&encoded))
	return encoded.Bytes()
}

func TestTimes_CountOnlyWhatRunsInAnActorsTurn(t *testing.T) {
	const shell = "tiercel/actors/runtime.(*Shell).Receive "
	times := Times{}
	require.NoError(t, times.Add(profileOf(t,
		shell+"tiercel/actors/catalog.(*Catalog).Receive tiercel/messages.AppendCanonical",
		shell+"tiercel/actors/catalog.(*Catalog).Receive runtime.mallocgc",
		shell+"tiercel/actors/master/coordinator.(*Coordinator).Receive",
		"tiercel/actors/disk.(*Disk).Receive.func1 syscall.Fdatasync", // offloaded
		"runtime.gcBgMarkWorker",
	)))
	assert.Equal(t, Times{"catalog": 20 * time.Millisecond, "coordinator": 10 * time.Millisecond}, times)
	assert.Error(t, times.Add([]byte("404 page not found")))
}

func TestTable_TakesTheCeilingFromTheBusiestActorOfAnyNode(t *testing.T) {
	const ms = time.Millisecond
	var out strings.Builder
	require.NoError(t, Table(&out, "PUT", []Program{
		{Name: "old", Files: 1000, Nodes: []Times{{"catalog": 30 * ms, "gateway": 5 * ms}, {"catalog": 40 * ms}}},
		{Name: "idle", Files: 1000},
	}))
	assert.Equal(t, `
| serial µs/file: PUT | old | idle |
|---|--:|--:|
| catalog | 40.0 | 0.0 |
| gateway | 5.0 | 0.0 |
| ceiling, files/s | 25000 | – |
`, out.String())
}
