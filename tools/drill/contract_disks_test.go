package drill

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"

	"github.com/stretchr/testify/require"

	"tiercel/httpapi/api"
	"tiercel/tools/procs"
)

const (
	exampleDisk  = exampleWorker + ".5e6f7a8b"
	exampleMount = "/mnt/new-disk"
)

// emptyDirectory creates a directory that the first worker can add as a disk.
func (w *contract) emptyDirectory() []string {
	var list api.WorkerList
	require.NoError(w.t, json.Unmarshal(w.must("GET", "/cluster/workers", ""), &list))
	dir, err := os.MkdirTemp(filepath.Dir(w.c.Nodes[0].Dir()), "disk")
	require.NoError(w.t, err)
	return []string{exampleWorker, list.Workers[0].WorkerID, exampleMount, dir}
}

// disk adds the disk of the examples, unless the cluster has it.
func (w *contract) disk() []string {
	listed := func() bool { return bytes.Contains(w.must("GET", "/cluster/workers", ""), []byte(w.added)) }
	if w.added == "" || !listed() {
		pairs := w.emptyDirectory()
		answer := w.must("POST", "/cluster/workers/"+pairs[1]+"/disks", `{"path":"`+pairs[3]+`"}`)
		var added api.AddedDisk
		require.NoError(w.t, json.Unmarshal(answer, &added))
		w.added = added.DiskID
		require.True(w.t, procs.Until(procs.Timeout, listed))
	}
	return []string{exampleDisk, w.added}
}

func (w *contract) drainedDisk() []string {
	pair := w.disk()
	w.must("POST", "/cluster/disks/"+pair[1]+"/drain", "")
	return pair
}
