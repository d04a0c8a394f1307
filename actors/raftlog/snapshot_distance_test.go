package raftlog

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestSnapshots_CostAWriteNoMoreInALargerCatalog(t *testing.T) {
	for rows, want := range map[uint64]int64{0: 64, 1_000_000: 64, 10_000_000: 384, 100_000_000: 3264} {
		l := &Log{cfg: Config{SnapshotEveryBytes: 64}, snapshotRows: rows}
		assert.Equal(t, want, l.snapshotEvery(), "%d rows", rows)
	}
}
