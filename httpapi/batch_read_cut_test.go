package httpapi

import (
	"testing"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func TestBatchRead_SendsTheEntriesBeforeACut(t *testing.T) {
	w := inMemory(t, Config{})
	w.gw.extentBytes = 1 << 20
	w.put("/a", []byte("a whole file"))
	w.put("/b", pattern(3<<20)) // too large to be read ahead
	w.gw.onRead = func(e *messages.Extent, _, _ uint64) error {
		if e.Offset > 0 {
			return model.Errorf(model.CodeCorrupt, "read", "the piece is lost")
		}
		return nil
	}
	r := w.readBatch(`{"paths":["/a","/b"]}`)
	require.Error(t, r.err)
	require.Contains(t, string(r.body), "a whole file")
}
