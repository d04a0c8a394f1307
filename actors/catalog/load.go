package catalog

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	rules "tiercel/cluster/catalog"
	"tiercel/cluster/logconf"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/kv"
	"tiercel/store/snapshot"
	"tiercel/store/vfs"
)

// loaded is the newest state that could be verified.
type loaded struct {
	cat  *rules.Catalog
	ix   kv.Index
	meta snapshot.Meta
	conf *raftpb.ConfState
	err  error
}

func (c *Catalog) onStarted(ctx *runtime.Context) {
	fs, log, joined, knows := ctx.Runtime().FS(), ctx.Log(), c.cfg.Joined, c.cfg.Knows
	ctx.Offload(func() any { return load(fs, log, joined, knows) })
}

// load reads the newest snapshot that verifies. If one is damaged it tries the previous one, whose later entries are
// still in the log.
func load(fs vfs.FS, log *slog.Logger, joined bool, knows uint32) *loaded {
	indexes, err := snapshot.List(fs)
	if err != nil {
		return &loaded{err: err}
	}
	if len(indexes) == 0 && joined {
		// This node has never held the log.
		ix := kv.NewIndex()
		return &loaded{cat: rules.NewAs(ix, knows), ix: ix, conf: &raftpb.ConfState{}}
	}
	var first error
	for _, index := range slices.Backward(indexes) {
		l := loadOne(fs, index, knows)
		if l.err == nil {
			return l
		}
		log.Error("a catalog snapshot is damaged; trying the one before it", "index", index, "error", l.err)
		first = cmp.Or(first, l.err)
	}
	if first == nil {
		first = model.Errorf(model.CodeCorrupt, "load catalog",
			"there is no snapshot in snapshots/; a data directory always has one")
	}
	return &loaded{err: first}
}

func loadOne(fs vfs.FS, index uint64, knows uint32) *loaded {
	ix := kv.NewIndex()
	meta, err := snapshot.Load(fs, index, func(pairs []kv.Pair) error {
		ix.Load(pairs)
		return nil
	})
	if err != nil {
		return &loaded{err: err}
	}
	cat := rules.NewAs(ix, knows)
	if err := cat.Resume(meta.Index, meta.StateHash); err != nil {
		return &loaded{err: err}
	}
	conf := &raftpb.ConfState{}
	if err := proto.Unmarshal(meta.Conf, conf); err != nil {
		return &loaded{
			err: model.Errorf(model.CodeCorrupt, "load catalog",
				"the voters in snapshot %d cannot be read: %w", index, err),
		}
	}
	return &loaded{cat: cat, ix: ix, meta: meta, conf: conf}
}

func (c *Catalog) onLoaded(ctx *runtime.Context, l *loaded) {
	if l.err != nil {
		ctx.Runtime().Halt(fmt.Errorf("the catalog cannot be loaded: %w", l.err))
		return
	}
	c.takeOver(ctx, l)
	c.reportLoaded(ctx)
}

// takeOver makes a verified state the current one.
func (c *Catalog) takeOver(ctx *runtime.Context, l *loaded) {
	c.cat, c.ix, c.meta, c.term = l.cat, l.ix, l.meta, l.meta.Term
	c.conf = logconf.Start(l.conf, l.meta.Index, c.cfg.Takeover)
	c.syncing = true
	if c.cfg.Loaded != nil {
		c.cfg.Loaded(c.cat, func() *raftpb.ConfState { return c.conf })
	}
	c.publishLogMembers(ctx)
}

func (c *Catalog) onAttach(ctx *runtime.Context) {
	if c.cat != nil {
		c.publishLogMembers(ctx) // a restarted log knows no peers, and a learner never sends first
		c.reportLoaded(ctx)
	}
}

func (c *Catalog) reportLoaded(ctx *runtime.Context) {
	conf, _ := messages.MarshalDeterministic(c.conf) // cannot fail: it was decoded from this format
	ctx.Request(ctx.Runtime().Local(messages.LogPath), &messages.CatalogLoaded{
		Applied: c.cat.Applied(), Term: c.meta.Term, ConfState: c.meta.Conf, Snapshot: c.meta.Index,
		AppliedTerm: c.term, AppliedConfState: conf, Rows: uint64(c.ix.Len()),
	})
}
