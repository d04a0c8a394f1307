package main

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"tiercel/internal/loadgen"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestProcess_ReadsWhatLinuxTells(t *testing.T) {
	self := &process{pid: os.Getpid()}
	used, err := self.cpu()
	require.NoError(t, err)
	assert.Positive(t, used)
	assert.LessOrEqual(t, used, ownCPU()+time.Second, "both clocks tell of the same process")
	_, err = (&process{pid: 1 << 23}).cpu()
	assert.Error(t, err)

	size, err := parseStatus("Name:\tx\nVmHWM:\t    2048 kB\nVmRSS:\t 1024 kB\n", "VmRSS")
	require.NoError(t, err)
	assert.Equal(t, int64(1<<20), size)
	_, err = parseStatus("Name:\tx\n", "VmRSS")
	assert.Error(t, err)
}

func TestDiskUsage_CountsBlocksAndLengths(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "a"), make([]byte, 1000), 0o644))
	require.NoError(t, os.Mkdir(filepath.Join(dir, "d"), 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "d", "b"), make([]byte, 500), 0o644))
	_, apparent, err := diskUsage(dir)
	require.NoError(t, err)
	assert.Equal(t, int64(1500), apparent)
}

func TestByteSize_ReadsWhatItWrites(t *testing.T) {
	for text, want := range map[string]int64{
		"0": 0, "4096": 4096, "4KiB": 4096, "8 MiB": 8 << 20, "5GiB": 5 << 30, "10B": 10,
	} {
		var b byteSize
		require.NoError(t, b.Set(text), text)
		assert.Equal(t, want, int64(b), text)
		var again byteSize
		require.NoError(t, again.Set(b.String()))
		assert.Equal(t, b, again)
	}
	for _, text := range []string{"", "KiB", "-1", "4kb", "1.5MiB", "99999999999GiB"} {
		var b byteSize
		assert.Error(t, b.Set(text), text)
	}
}

func TestTable_StatesSyncErrorsAndWhatIsUnknown(t *testing.T) {
	var out bytes.Buffer
	require.NoError(t, table(&out, []measurement{
		{
			Name: "put 4 KiB", Sync: syncMode(1), Connections: 64, Seconds: 2, Operations: 1000,
			P50: time.Millisecond, P99: 2 * time.Millisecond, P999: 3 * time.Millisecond,
			ClientCPU: 10 * time.Millisecond, ServerCPU: 20 * time.Millisecond, ServerPeak: 64 << 20,
			Tally: loadgen.Tally{Moved: 8e6, Failures: map[string]uint64{"overloaded": 2, "no_answer": 1}},
		},
		{Name: "get 4 KiB", Sync: "–"},
	}))
	assert.Contains(t, out.String(),
		"| put 4 KiB | tier 1: data and log fsynced | 64 | 500 | 4.0 | 1000 | 2000 | 3000 | 20 | 10 | 64 | no_answer "+
			"×1, overloaded ×2 |\n")
	assert.Contains(t, out.String(), "| get 4 KiB | – | 0 | 0 | 0.0 | 0 | 0 | 0 | ? | ? | ? | – |\n")
}
