package drill

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"tiercel/tools/procs"
)

// indexDrill is a single node with enough files for several flushes of its index.
type indexDrill struct {
	t       *testing.T
	dir     string
	s       *server
	batches int // of files that never change
	writers []*writer
}

const filesPerBatch = 1000

// smallIndexCache makes the index flush after each MiB.
var smallIndexCache = []string{"--index-cache", "8MiB"}

func newIndexDrill(t *testing.T) *indexDrill {
	d := &indexDrill{t: t, dir: t.TempDir()}
	for n := range 4 {
		d.writers = append(d.writers, newWriter(n, nextSeed(t)))
	}
	d.restart()
	return d
}

func batchPath(batch, i int) string {
	return fmt.Sprintf("/bulk/%x", sha256.Sum256(fmt.Append(nil, batch, i)))
}

func (d *indexDrill) must(method, path string, body []byte) []byte {
	d.t.Helper()
	status, answer, err := d.s.do(method, path, body)
	require.NoError(d.t, err, "%s", d.s.logs)
	require.Equal(d.t, http.StatusOK, status, "%s", answer)
	return answer
}

func (d *indexDrill) fill(batches int) {
	for range batches {
		require.NoError(d.t, d.post(d.batches))
		d.batches++
	}
}

// post stores the empty files of a batch.
func (d *indexDrill) post(batch int) error {
	var body bytes.Buffer
	w := tar.NewWriter(&body)
	for i := range filesPerBatch {
		_ = w.WriteHeader(&tar.Header{Name: batchPath(batch, i)[1:]}) // Close returns its error
	}
	if err := w.Close(); err != nil {
		return err
	}
	resp, err := d.s.Client().Post(d.s.base+"/batch", "application/x-tar", &body)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("batch %d: %s", batch, resp.Status)
	}
	return nil
}

// killUnderLoad kills the node while files are being overwritten and deleted.
func (d *indexDrill) killUnderLoad() { d.underLoad(d.s.kill) }

// underLoad calls end while files are being overwritten and deleted. The node must not survive it.
func (d *indexDrill) underLoad(end func()) {
	var wg sync.WaitGroup
	var acked atomic.Int64
	for _, w := range d.writers {
		wg.Go(func() { w.run(d.t, d.s, &acked) })
	}
	defer wg.Wait()
	defer d.s.kill()
	require.True(d.t, procs.Until(procs.Timeout, func() bool { return acked.Load() >= 20 }), "%s", d.s.logs)
	end()
}

// says waits until the node has logged a text.
func (d *indexDrill) says(text string) {
	d.t.Helper()
	require.True(d.t, procs.Until(procs.Timeout, func() bool { return strings.Contains(d.s.logs.String(), text) }),
		"%s", d.s.logs)
}

// restart starts the node, and checks all that it has acknowledged.
func (d *indexDrill) restart() {
	d.t.Helper()
	d.s = start(d.t, d.dir, smallIndexCache...)
	for _, w := range d.writers {
		w.check(d.t, d.s)
	}
	for batch := range d.batches {
		paths := make([][]byte, filesPerBatch)
		for i := range paths {
			paths[i] = fmt.Appendf(nil, "%q", batchPath(batch, i))
		}
		request := fmt.Appendf(nil, `{"paths":[%s]}`, bytes.Join(paths, []byte(",")))
		found := d.must(http.MethodPost, "/batch/stat", request)
		require.Equal(d.t, filesPerBatch, bytes.Count(found, []byte(`"size_bytes"`)), "files of batch %d", batch)
	}
}

// launch starts the node without waiting for it.
func (d *indexDrill) launch() {
	args := []string{"server", "--data-dir", d.dir, "--http", "127.0.0.1:0", "--rpc", "127.0.0.1:0"}
	d.s = &server{logs: &said{}, cmd: exec.Command(build(d.t), append(args, smallIndexCache...)...)}
	d.s.cmd.Stdout, d.s.cmd.Stderr = d.s.logs, d.s.logs
	require.NoError(d.t, d.s.cmd.Start())
	d.t.Cleanup(d.s.kill)
}

// inIndex returns the paths below index/ that match a pattern.
func (d *indexDrill) inIndex(pattern string) []string {
	paths, err := filepath.Glob(filepath.Join(d.dir, "index", pattern))
	require.NoError(d.t, err)
	return paths
}

func TestIndex_SurvivesKillsAndIsRebuiltWhenLostOrDamaged(t *testing.T) {
	d := newIndexDrill(t)
	d.fill(10)
	d.must(http.MethodGet, "/cluster/backup", nil) // takes a snapshot, which waits for a flush
	d.fill(10)
	first := d.inIndex("*")
	d.killUnderLoad()
	d.restart()
	require.Equal(t, first, d.inIndex("*"), "the index was rebuilt after kill -9: %s", d.s.logs)

	d.killUnderLoad()
	for _, table := range d.inIndex("*/*.sst") {
		data, err := os.ReadFile(table)
		require.NoError(t, err)
		clear(data[:len(data)/2])
		require.NoError(t, os.WriteFile(table, data, 0o600))
	}
	d.restart()
	require.Contains(t, d.s.logs.String(), "the index cannot be used; it is rebuilt")
	require.NotContains(t, d.s.logs.String(), "stack trace")

	// The first kill comes about when the snapshot is loaded, the second when the log is replayed.
	d.killUnderLoad()
	for _, tables := range []int{1, 3} {
		require.NoError(t, os.RemoveAll(filepath.Join(d.dir, "index")))
		d.launch()
		require.True(t, procs.Until(procs.Timeout, func() bool {
			return len(d.inIndex("*/*.sst")) >= tables || strings.Contains(d.s.logs.String(), "ready http=")
		}))
		d.s.kill()
		d.restart()
		require.Len(t, d.inIndex("*"), 1, "an unfinished index is left")
		d.s.kill()
	}
}
