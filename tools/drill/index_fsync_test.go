package drill

import (
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"tiercel/tools/procs"
)

// failSyncs makes each fsync of these paths fail with EIO until the node exits. All its other system calls succeed. It
// returns an error if strace cannot attach to the node.
func (d *indexDrill) failSyncs(paths []string) error {
	args := []string{
		"-f", "-p", strconv.Itoa(d.s.cmd.Process.Pid),
		"-e", "trace=fsync,fdatasync", "-e", "signal=none", "-e", "inject=fsync,fdatasync:error=EIO",
	}
	for _, path := range paths {
		args = append(args, "-P", path)
	}
	out, cmd := &said{}, exec.Command("strace", args...)
	cmd.Stderr = out
	if err := cmd.Start(); err != nil {
		return err
	}
	d.t.Cleanup(func() {
		_ = cmd.Process.Kill() // it usually ends with the node
		_ = cmd.Wait()
	})
	attached := func() bool { return strings.Contains(out.String(), " attached") }
	require.True(d.t, procs.Until(procs.Timeout, func() bool {
		return attached() || strings.Contains(out.String(), "not permitted")
	}), "%s", out)
	if !attached() {
		return fmt.Errorf("%s", out)
	}
	return nil
}

func TestIndex_AFailedFsyncStopsTheNodeAndLosesNothing(t *testing.T) {
	for name, paths := range map[string]func(d *indexDrill) []string{
		"of a table": func(d *indexDrill) (tables []string) {
			dir := d.inIndex("*")[0]
			for number := range 200 {
				tables = append(tables, filepath.Join(dir, fmt.Sprintf("%06d.sst", number)))
			}
			return tables
		},
		"of the manifest":  func(d *indexDrill) []string { return d.inIndex("*/MANIFEST-*") },
		"of the directory": func(d *indexDrill) []string { return d.inIndex("*") },
	} {
		t.Run(name, func(t *testing.T) {
			d := newIndexDrill(t)
			d.fill(1)
			d.must(http.MethodGet, "/cluster/backup", nil) // takes a snapshot, which waits for a flush
			d.fill(1)
			failed := d.inIndex("*")[0]
			for _, w := range d.writers {
				w.serverFails = true
			}
			var untraced error
			d.underLoad(func() { // any flush stops the node, so the load must begin before the fault
				if untraced = d.failSyncs(paths(d)); untraced != nil {
					return
				}
				go d.s.do(http.MethodGet, "/cluster/backup", nil) // it flushes
				d.says("index/ cannot be read or written")
				require.EqualError(t, d.s.cmd.Wait(), "exit status 1", "%s", d.s.logs)
			})
			if untraced != nil {
				missingTool(t, "it needs strace (Debian: strace), and the right to trace a process: %v", untraced)
				return
			}
			require.Contains(t, d.s.logs.String(), "input/output error")
			require.NotContains(t, d.s.logs.String(), "goroutine ")
			require.NoDirExists(t, failed, "the next start would trust pages that the disk may have dropped")
			d.restart()
			require.Len(t, d.inIndex("*"), 1)
			d.fill(1)
		})
	}
}
