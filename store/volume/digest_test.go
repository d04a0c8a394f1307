package volume

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/store/vfs"
)

func TestSeal_ReadsTheRecordsOnlyIfItsWriterHasNotSeenThemAll(t *testing.T) {
	const size = 1 << 20
	for _, event := range []string{"nothing", "restart", "reopening", "failed write", "longer than the seal"} {
		mem := newVolumeFS(t)
		fsys := vfs.NewFaultFS(mem, 1)
		v := openVolumes(t, fsys)
		w, err := v.Create(model.TierCritical, 5, 1, 1, model.Fragment{})
		require.NoError(t, err)
		mustAppend(t, w, records(size, 0, 100))
		end := w.End()
		switch event {
		case "restart":
			v = openVolumes(t, fsys)
		case "reopening":
			_, err = v.Reopen(5, 2, 1, end)
			require.NoError(t, err)
		case "failed write":
			fsys.Add(vfs.FaultRule{Op: vfs.FaultWrite, Err: syscall.ENOSPC})
			_, err = w.AppendBatch(records(100), true)
			require.Error(t, err)
			fsys.Clear()
		case "longer than the seal":
			mustAppend(t, w, records(100))
		}
		before := mem.Transferred()
		_, err = v.Seal(5, end)
		require.NoError(t, err, event)
		assert.Equal(t, event != "nothing", mem.Transferred()-before > size, event)
		assert.Empty(t, checkCopy(t, v), "%s: the digest is that of the file", event)
	}
}
