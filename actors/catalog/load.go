package catalog

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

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

// loaded is a verified state.
type loaded struct {
	attempt uint64
	cat     *rules.Catalog
	ix      kv.Stored
	meta    snapshot.Meta // of the newest snapshot, which may be before the catalog's applied index
	term    uint64
	conf    *raftpb.ConfState
	err     error
}

// loader loads a state outside of the mailbox.
type loader struct {
	cfg     Config
	rt      runtime.Runtime
	log     *slog.Logger
	indexes kv.Store
}

// load starts to load the catalog. Unless rebuild has a reason, it continues with the stored index if that is possible.
func (c *Catalog) load(ctx *runtime.Context, rebuild error) {
	c.unload()
	c.attempts++
	c.loader = loader{cfg: c.cfg, rt: ctx.Runtime(), log: ctx.Log(), indexes: c.cfg.Indexes()}
	l := c.loader
	attempt := c.attempts
	ctx.Offload(func() any {
		state := l.newest(rebuild)
		state.attempt = attempt
		return state
	})
}

// unload stops all use of the index.
func (c *Catalog) unload() {
	c.abortSnapshot()
	c.cfg.Direct.publish(nil)
	if c.cat != nil && c.cfg.Loaded != nil {
		c.cfg.Loaded(nil, nil)
	}
	c.cat = nil
	c.ix = nil
	c.fetch = nil
	c.backlog.entries = nil
}

func (c *Catalog) onRebuildIndex(ctx *runtime.Context, m *messages.RebuildIndex) {
	if c.cat != nil {
		c.load(ctx, errors.New(m.Cause))
	}
}

// newest returns the stored index, or else builds one from the newest snapshot that verifies. If a snapshot is damaged
// it tries the previous one, whose later entries are still in the log.
func (l loader) newest(rebuild error) *loaded {
	snapshots, err := snapshot.List(l.rt.FS())
	if err != nil {
		return &loaded{err: err}
	}
	var state *loaded
	// An error from this function rejects the stored index, and leads to the rebuild below.
	err = l.indexes.Open(func(ix kv.Stored, stored []byte) (err error) {
		if rebuild != nil || len(snapshots) == 0 {
			if rebuild != nil {
				return rebuild
			}
			return errors.New("there is no snapshot")
		}
		state, err = l.reopen(ix, stored, slices.Max(snapshots))
		return err
	})
	switch {
	case err == nil:
		return state
	// A newer load, or the end of the actor, has ended this loader's use of the store.
	case errors.Is(err, kv.ErrClosed):
		return &loaded{err: err}
	case !errors.Is(err, kv.ErrNoIndex):
		l.log.Warn("the index cannot be used; it is rebuilt from the newest snapshot and the log", "reason", err)
	}
	if len(snapshots) == 0 && l.cfg.Joined { // this node has never held the log
		// It gets an empty catalog in memory, without voters, until the leader sends it a snapshot.
		ix := kv.NewIndex()
		return &loaded{cat: rules.NewAs(ix, l.cfg.Knows), ix: ix, conf: &raftpb.ConfState{}}
	}
	var first error
	for _, index := range slices.Backward(snapshots) {
		if state = l.build(snapshot.NewReader, index); state.err == nil || errors.Is(state.err, kv.ErrClosed) {
			return state
		}
		l.log.Error("a catalog snapshot cannot be loaded; trying the one before it", "index", index, "error", state.err)
		first = cmp.Or(first, state.err)
	}
	if first == nil {
		first = model.Errorf(model.CodeCorrupt, "load catalog",
			"there is no snapshot in snapshots/; a data directory always has one")
	}
	return &loaded{err: first}
}

// reopen continues with a stored index that belongs to this node's log and includes its newest snapshot. The log actor
// checks that it has the applied entry.
func (l loader) reopen(ix kv.Stored, stored []byte, newest uint64) (*loaded, error) {
	saved := &messages.IndexState{}
	conf := &raftpb.ConfState{}
	if err := messages.DecodeStored(stored, saved); err != nil {
		return nil, err
	}
	// Takeover.Self is the node's current Raft id, even if there was no takeover.
	if saved.RaftId != l.cfg.Takeover.Self {
		return nil, errors.New("it belongs to an earlier log of this node")
	}
	meta, err := snapshot.ReadMeta(l.rt.FS(), newest)
	cat := rules.Reopen(ix, l.cfg.Knows, saved.Summary)
	if err != nil {
		return nil, err
	}
	if err := cat.Err(); err != nil {
		return nil, err
	}
	if err := messages.DecodeStored(saved.ConfState, conf); err != nil {
		return nil, err
	}
	if cat.Applied() < meta.Index {
		return nil, fmt.Errorf("it ends at entry %d, before the snapshot at %d", cat.Applied(), meta.Index)
	}
	// Only at the snapshot's own index is there a state hash with which Resume can compare the rows.
	if cat.Applied() == meta.Index {
		err = cat.Resume(meta.Index, meta.StateHash)
	}
	return &loaded{cat: cat, ix: ix, meta: meta, term: saved.Term, conf: conf}, err
}

// progressEvery is the time between two reports of a build.
const progressEvery = 5 * time.Second

// build creates an index from a snapshot. The index becomes complete only in takeOver, so a crash leaves nothing.
func (l loader) build(open func(vfs.FS, uint64, func([]kv.Pair) error) *snapshot.Reader, index uint64) *loaded {
	state := &loaded{conf: &raftpb.ConfState{}}
	state.err = l.indexes.Create(func(ix kv.Stored) (err error) {
		r := open(l.rt.FS(), index, func(pairs []kv.Pair) error {
			ix.Load(pairs)
			return nil
		})
		defer r.Close()
		began := l.rt.Now()
		for done, reportedAt := false, began; !done; {
			if done, err = r.Next(); err != nil {
				return err
			}
			if now := l.rt.Now(); now.Sub(reportedAt) >= progressEvery {
				reportedAt = now
				l.log.Info("building the index from a snapshot", "percent", r.Percent(), "rows", ix.Len())
			}
		}
		if l.rt.Now().Sub(began) >= progressEvery {
			l.log.Info("checking the new index, which takes about as long as building it", "rows", ix.Len())
		}
		state.ix = ix
		state.cat = rules.NewAs(ix, l.cfg.Knows)
		state.meta = r.Meta()
		state.term = r.Meta().Term
		if err := messages.DecodeStored(state.meta.Conf, state.conf); err != nil {
			return model.Errorf(model.CodeCorrupt, "load catalog",
				"the voters in snapshot %d cannot be read: %w", index, err)
		}
		return state.cat.Resume(index, state.meta.StateHash)
	})
	return state
}

func (c *Catalog) onLoaded(ctx *runtime.Context, l *loaded) {
	switch {
	case l.attempt != c.attempts:
	case l.err != nil:
		ctx.Runtime().Halt(fmt.Errorf("the catalog cannot be loaded: %w", l.err))
	default:
		c.takeOver(ctx, l)
		c.reportLoaded(ctx)
	}
}

// takeOver makes a verified state the current one, and discards the previous index. It is unrelated to an operator's
// takeover of the cluster (Config.Takeover).
func (c *Catalog) takeOver(ctx *runtime.Context, l *loaded) {
	if c.snap != nil {
		c.snap.walk.Close() // its next step fails
	}
	discard(ctx, c.ix)
	c.cat = l.cat
	c.ix = l.ix
	c.meta = l.meta
	c.term = l.term
	c.setConf(logconf.Start(l.conf, l.cat.Applied(), c.cfg.Takeover))
	// From here on, each batch of the index also stores what reopen needs. The flush stores it for the first time.
	c.ix.Persist(c.indexState)
	c.ix.Flush()
	c.cfg.Direct.publish(c.cat)
	c.syncing = true
	if c.cfg.Loaded != nil {
		c.cfg.Loaded(c.cat, func() *raftpb.ConfState { return c.conf })
	}
	c.publishLogMembers(ctx)
	c.watchFinalization(ctx)
}

// discard removes an index, which may be nil.
func discard(ctx *runtime.Context, ix kv.Stored) {
	if ix == nil {
		return
	}
	ix.Invalidate()
	ctx.Offload(func() any {
		_ = ix.Close() // its content no longer matters
		return nil
	})
}

func (c *Catalog) setConf(conf *raftpb.ConfState) {
	if conf != c.conf {
		c.conf = conf
		c.encodedConf, _ = messages.MarshalDeterministic(conf) // cannot fail: it has only numbers
	}
}

// indexState returns what reopen needs besides the rows. The state of a catalog that has stopped is not valid.
func (c *Catalog) indexState() []byte {
	if c.cat.Err() != nil {
		return nil
	}
	state, _ := proto.Marshal(&messages.IndexState{ // cannot fail: it has no strings
		RaftId: c.cfg.Takeover.Self, Term: c.term, ConfState: c.encodedConf, Summary: c.cat.Summary(),
	})
	return state
}

// fail stops the node after a failure of the index or of a command. The index may be the cause, so the next start
// rebuilds it.
func (c *Catalog) fail(ctx *runtime.Context, err error) {
	if c.ix != nil {
		c.ix.Invalidate()
	}
	c.ended = true
	c.cfg.Direct.publish(nil)
	ctx.Runtime().Halt(err)
}

func (c *Catalog) onAttach(ctx *runtime.Context) {
	if c.cat != nil {
		c.publishLogMembers(ctx) // a restarted log knows no peers, and a learner never sends first
		c.reportLoaded(ctx)
	}
}

func (c *Catalog) reportLoaded(ctx *runtime.Context) {
	// Term and ConfState describe the newest snapshot. The Applied fields describe the state, which may be ahead of it.
	ctx.Request(ctx.Runtime().Local(messages.LogPath), &messages.CatalogLoaded{
		Applied: c.cat.Applied(), Term: c.meta.Term, ConfState: c.meta.Conf, Snapshot: c.meta.Index,
		AppliedTerm: c.term, AppliedConfState: c.encodedConf, Rows: uint64(c.ix.Len()),
		TermStarts: c.cat.Cluster().GetTermStarts(),
	})
}
