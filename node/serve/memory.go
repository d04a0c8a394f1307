package serve

import (
	"cmp"
	"log/slog"
	"math"
	"path/filepath"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"tiercel/actors"
	"tiercel/cluster/catalog"
	"tiercel/cluster/model"
	"tiercel/internal/data/edge/fetch"
	"tiercel/node/config"
	"tiercel/store/datadir"
	"tiercel/store/kv/lsm"
)

// memory holds a node's memory limits, in bytes.
type memory struct {
	limit   int64 // for the Go heap and all other memory; math.MaxInt64 means no limit
	bodies  int64 // file content on its way to disk or waiting for a master
	batches int64 // batches that are being decoded or answered
	index   int64 // cache of the index, unless --index-cache is given
	reads   int64 // cache of content from other nodes, unless --read-cache is given
	ahead   int64 // content that downloads have read ahead
	floor   int64 // ballast for the garbage collector (see Run)
}

const (
	// usedShare of the memory that the process may have is for the Go runtime. The rest is
	// for the kernel's buffers, which count against the limit of a container.
	usedShare = 0.8
	// A body is in memory several times while it is written and sent to other nodes, and other
	// nodes send theirs here: bodies and batches get small parts of the limit.
	bodyPart, batchPart, indexPart, floorPart = 8, 16, 8, 16
	readPart, aheadPart                       = 16, 16
)

// limitMemory makes the garbage collector respect the limit of the container, or else the
// size of the machine's memory, unless GOMEMLIMIT is set, and sizes buffers by it.
func limitMemory(log *slog.Logger) memory {
	limit, err := memlimit.Set(memlimit.WithRatio(usedShare),
		memlimit.WithProvider(memlimit.ApplyFallback(memlimit.FromCgroup, memlimit.FromSystem)))
	if err != nil {
		log.Warn("the limit of memory is not known; set GOMEMLIMIT if this node runs in a container", "error", err)
	}
	m := sizeMemory(limit)
	log.Info("memory", "limit_bytes", m.limit, "bodies_bytes", m.bodies)
	return m
}

// sizeMemory divides a limit into parts. Each part is capped where more memory stops helping.
func sizeMemory(limit int64) memory {
	if limit <= 0 {
		limit = math.MaxInt64
	}
	return memory{
		limit:   limit,
		bodies:  min(256<<20, max(4*model.MaxExtentBytes, limit/bodyPart)),
		batches: min(256<<20, max(2*model.MaxExtentBytes, limit/batchPart)),
		index:   min(256<<20, max(config.MinIndexCache, limit/indexPart)),
		reads:   min(256<<20, limit/readPart),
		ahead:   min(256<<20, limit/aheadPart),
		floor:   min(32<<20, limit/floorPart),
	}
}

func (s *serving) readLimits() fetch.Config {
	// ReadCache is 0 for the default, and negative for no cache.
	return fetch.Config{CacheBytes: max(0, cmp.Or(s.cfg.ReadCache, s.memory.reads)), ReadAheadBytes: s.memory.ahead}
}

func (s *serving) indexCacheBytes() int64 { return cmp.Or(s.cfg.IndexCache, s.memory.index) }

// limitLogMemory sizes the two caches of log entries in proportion to that of the index: the one of the log actor, and
// the one of the write-ahead log. These two share the data of their entries.
func (s *serving) limitLogMemory(opt *actors.Options) {
	opt.LogMemoryBytes = int(min(int64(opt.LogMemoryBytes), s.indexCacheBytes()/4))
	s.data.LogCacheBytes = opt.LogMemoryBytes / 2
}

func (s *serving) newIndexes() *lsm.Dir {
	return lsm.NewDir(lsm.Options{
		Path: filepath.Join(s.cfg.DataDir, datadir.IndexDir), CacheBytes: s.indexCacheBytes(),
		OpenFiles: min(openFiles()/8, 16_384), Tables: catalog.LargeTables, Log: s.log,
	})
}
