package main

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
)

// work is a workload of a comparison.
type work struct {
	key         string // of --work
	name        string
	connections int
	nodes       int
	size        int    // of each file
	reads       uint64 // files that are stored first, to be read; 0: it writes
	files       int    // carried by one request
	tier        int    // 0: tier 1
	ndjson      bool   // a batch is NDJSON, not tar
	keyed       bool   // each request has an Idempotency-Key, as those of our clients do
}

// works are all workloads. Writes are of tier 1: durable when they are acknowledged.
var works = []work{
	{key: "put4k", name: "PUT 4 KiB", connections: 64, nodes: 1, size: 4 << 10, files: 1},
	{key: "put4k16", name: "PUT 4 KiB", connections: 16, nodes: 1, size: 4 << 10, files: 1},
	{key: "get4k", name: "GET 4 KiB", connections: 64, nodes: 1, size: 4 << 10, files: 1, reads: 4000},
	{key: "put8m", name: "PUT 8 MiB", connections: 4, nodes: 1, size: 8 << 20, files: 1},
	{key: "get8m", name: "GET 8 MiB", connections: 4, nodes: 1, size: 8 << 20, files: 1, reads: 16},
	{key: "far64m", name: "GET 64 MiB, one copy in three nodes", connections: 1, nodes: 3, size: 64 << 20, files: 1,
		reads: 6, tier: 3},
	{key: "put64m", name: "PUT 64 MiB", connections: 1, nodes: 1, size: 64 << 20, files: 1},
	{key: "batch4k", name: "POST /batch, 1,000 × 4 KiB", connections: 1, nodes: 1, size: 4 << 10, files: 1000},
	{key: "ndjson4k", name: "POST /batch, 1,000 × 4 KiB, NDJSON", connections: 1, nodes: 1, size: 4 << 10, files: 1000,
		ndjson: true},
	{key: "cluster8m", name: "PUT 8 MiB, three nodes", connections: 3, nodes: 3, size: 8 << 20, files: 1},
	{key: "cluster4k", name: "PUT 4 KiB, three nodes", connections: 64, nodes: 3, size: 4 << 10, files: 1},
	{key: "put4kkey", name: "PUT 4 KiB with a key", connections: 64, nodes: 1, size: 4 << 10, files: 1, keyed: true},
	{key: "batch4kkey", name: "POST /batch, 1,000 × 4 KiB with a key", connections: 1, nodes: 1, size: 4 << 10,
		files: 1000, keyed: true},
	{key: "cluster4kkey", name: "PUT 4 KiB with a key, three nodes", connections: 64, nodes: 3, size: 4 << 10,
		files: 1, keyed: true},
	{key: "clusterget4k", name: "GET 4 KiB, three nodes", connections: 64, nodes: 3, size: 4 << 10, files: 1,
		reads: 4000},
}

func workKeys() []string {
	var keys []string
	for _, w := range works {
		keys = append(keys, w.key)
	}
	return keys
}

// worksByKey reads the list of --work.
func worksByKey(list string) ([]work, error) {
	var chosen []work
	for key := range strings.SplitSeq(list, ",") {
		i := slices.Index(workKeys(), strings.TrimSpace(key))
		if i < 0 {
			return nil, fmt.Errorf("there is no workload %q", key)
		}
		chosen = append(chosen, works[i])
	}
	return chosen, nil
}

// onWeed reports whether SeaweedFS can run the workload.
func (w work) onWeed() bool { return w.nodes == 1 && w.files == 1 }

// operation is one request; stored are the files that can be read.
func (w work) operation(set *fileSet, stored []uint64) operation {
	switch {
	case w.keyed:
		w.keyed = false
		return withKey(w.operation(set, stored))
	case w.reads > 0:
		return get(set, stored, 16)
	case w.ndjson:
		return postBatch(set, w.files, "application/x-ndjson", set.lines)
	case w.files > 1:
		return putBatch(set, w.files)
	}
	return put(set)
}

// withKey gives each request of an operation a random Idempotency-Key.
func withKey(op operation) operation {
	return func(w *worker, n uint64) (int64, string) {
		w.conn.header = "Idempotency-Key: " + rand.Text() + "\r\n"
		return op(w, n)
	}
}
