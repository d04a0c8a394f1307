package capacity_test

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/capacity"
)

const gib = 1 << 30

// on returns a worker on a file system of 100 GiB with 60 GiB free. A limit of 0 means that none is configured.
func on(fileSystem string, limit, used uint64) capacity.Disk {
	w := capacity.Disk{
		FileSystem: fileSystem, Total: 100 * gib, Free: 60 * gib, FileSystemTotal: 100 * gib, FileSystemFree: 60 * gib,
	}
	if limit != 0 {
		w.Total, w.Free = limit, min(w.Free, limit-used)
	}
	return w
}

func TestParts_AFileSystemCountsOnce(t *testing.T) {
	for _, c := range []struct {
		what        string
		workers     []capacity.Disk
		total, free uint64
	}{
		{"no workers", nil, 0, 0},
		{"one worker", []capacity.Disk{on("a", 0, 0)}, 100 * gib, 60 * gib},
		{"two on separate disks", []capacity.Disk{on("a", 0, 0), on("b", 0, 0)}, 200 * gib, 120 * gib},
		{"three on one disk", []capacity.Disk{on("a", 0, 0), on("a", 0, 0), on("a", 0, 0)}, 100 * gib, 60 * gib},
		{"two whose file system is not known", []capacity.Disk{on("", 0, 0), on("", 0, 0)}, 200 * gib, 120 * gib},
		{"limits by hand that fit on the disk", []capacity.Disk{on("a", 10*gib, 4*gib), on("a", 20*gib, 0)},
			30 * gib, 26 * gib},
		{"limits by hand that are more than the disk has", []capacity.Disk{on("a", 80*gib, 0), on("a", 80*gib, 0)},
			100 * gib, 60 * gib},
		{"one worker with a manual limit and one without", []capacity.Disk{on("a", 10*gib, 0), on("a", 0, 0)},
			100 * gib, 60 * gib},
		{"one full worker and one with free space", []capacity.Disk{on("a", 10*gib, 10*gib), on("a", 20*gib, 0)},
			30 * gib, 20 * gib},
		{"two that share a disk, of which one has not heard how large it is",
			[]capacity.Disk{on("a", 0, 0), {FileSystem: "a", Total: 100 * gib, Free: 60 * gib}}, 100 * gib, 60 * gib},
	} {
		var sum capacity.Part
		for _, p := range capacity.Parts(c.workers) {
			sum.Total, sum.Free = sum.Total+p.Total, sum.Free+p.Free
		}
		assert.Equal(t, capacity.Part{Total: c.total, Free: c.free}, sum, c.what)
	}
	parts := capacity.Parts([]capacity.Disk{on("a", 0, 0), on("b", 0, 0), on("a", 0, 0)})
	assert.Equal(t, []capacity.Part{{50 * gib, 30 * gib}, {100 * gib, 60 * gib}, {50 * gib, 30 * gib}}, parts,
		"workers on one disk share it equally")
}

func TestParts_NeverAddUpToMoreThanThereIs(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		has := rng.Uint64N(1 << 62)
		workers := make([]capacity.Disk, 1+rng.IntN(6))
		asked := uint64(0)
		for i := range workers {
			total := rng.Uint64N(min(has, 1<<61) + 1)
			asked += total
			workers[i] = capacity.Disk{FileSystem: "a", Total: total, FileSystemTotal: has}
		}
		sum := uint64(0)
		for i, p := range capacity.Parts(workers) {
			require.LessOrEqual(t, p.Total, workers[i].Total)
			sum += p.Total
		}
		require.Equal(t, min(has, asked), sum)
	}
}
