package collector

import (
	"context"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"tiercel/internal/env"
)

const (
	// tuneEvery is the time between two adjustments of the garbage collector. After a quiet period, a burst of requests
	// is collected more often than by default for that long.
	tuneEvery = time.Second
	// garbageSeconds is how many seconds of allocation fit between two collections, if the default allows as much.
	garbageSeconds = 5
	// defaultPercent is Go's default for GOGC.
	defaultPercent = 100
)

// heapUse describes the Go heap, in bytes.
type heapUse struct {
	live      uint64 // after the last collection, including the ballast
	pointers  uint64 // the part that a collection must scan
	allocated uint64 // since the process started
}

// percentFor returns the value of GOGC for a heap in which perSecond bytes were allocated in the last second.
//
// By default, Go lets as much garbage accumulate as there is live data, on the assumption that a collection takes time
// in proportion to that. But most of a node's heap is caches and buffers without pointers, which cost the collector
// almost nothing. The default would double their memory, and would keep pooled buffers for minutes after a transfer.
//
// So garbage is limited to the largest of three amounts, and never exceeds the default: the bytes that must be scanned,
// which keeps the assumption true, the recent allocation, and floor.
func percentFor(heap heapUse, perSecond, floor uint64) int {
	garbage := max(heap.pointers, garbageSeconds*perSecond, floor)
	if garbage >= heap.live {
		return defaultPercent
	}
	return int((garbage*defaultPercent + heap.live - 1) / heap.live) // rounded up, so it is never 0
}

func readHeapUse() heapUse {
	samples := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/heap:bytes"}, {Name: "/gc/heap/allocs:bytes"},
	}
	metrics.Read(samples)
	return heapUse{
		live: samples[0].Value.Uint64(), pointers: samples[1].Value.Uint64(), allocated: samples[2].Value.Uint64(),
	}
}

// Adjustable reports whether the node may run Tune. It may not if the operator has set GOGC.
func Adjustable() bool { return os.Getenv("GOGC") == "" }

// Tune adjusts the garbage collector of the process until ctx ends, and then restores the default. It always allows
// floorBytes of garbage, unless the heap is smaller than that. The memory limit applies regardless.
func Tune(ctx context.Context, e env.Env, floorBytes uint64) {
	defer debug.SetGCPercent(defaultPercent)
	percent := defaultPercent
	before := readHeapUse()
	for e.Sleep(ctx, tuneEvery) {
		heap := readHeapUse()
		perSecond := (heap.allocated - before.allocated) / uint64(tuneEvery/time.Second)
		before = heap
		// Setting the percentage stops all goroutines for a moment, so an unchanged one is not set again.
		if next := percentFor(heap, perSecond, floorBytes); next != percent {
			percent = next
			debug.SetGCPercent(percent)
		}
	}
}
