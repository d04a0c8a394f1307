package catalog

import (
	"cmp"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	rules "tiercel/cluster/catalog"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/snapshot"
)

// fetching is a download of the leader's snapshot. The file arrives in pieces, and replaces the local state only after
// all of it is verified.
type fetching struct {
	req         *messages.InstallSnapshot
	number      uint64 // identifies this fetch; replies to earlier ones are ignored
	offset      uint64
	lastReplyAt time.Time
	repeatAfter time.Duration // a piece is requested again after this time without progress
	busy        bool          // a piece is being written, or the whole verified
}

const (
	fetchGiveUp    = 15 * time.Second // without progress
	maxRepeatAfter = fetchGiveUp / 3
)

type fetchDue struct{ number uint64 }

type pieceWritten struct {
	number uint64
	bytes  int
	last   bool
	err    error
}

type installed struct {
	number  uint64
	state   *loaded
	adopted bool // the snapshot is in snapshots/
}

// onInstallSnapshot starts to fetch a snapshot, unless the catalog has already applied its index.
func (c *Catalog) onInstallSnapshot(ctx *runtime.Context, m *messages.InstallSnapshot) {
	if c.cat != nil && c.cat.Applied() >= m.Index {
		ctx.Reply(&messages.SnapshotInstalled{Index: m.Index})
		return
	}
	c.fetches++
	c.fetch = &fetching{req: m, number: c.fetches, lastReplyAt: ctx.Now(), repeatAfter: fetchTimeout.Get(ctx)}
	c.requestPiece(ctx)
	ctx.After(c.fetch.repeatAfter, fetchDue{c.fetches})
}

func (c *Catalog) requestPiece(ctx *runtime.Context) {
	f := c.fetch
	ctx.Request(ctx.Runtime().Peer(model.NodeID(f.req.Node), messages.CatalogPath), &messages.FetchSnapshot{
		Header: &messages.Header{Request: f.number}, Index: f.req.Index, Offset: f.offset,
	})
}

func (c *Catalog) onFetchProgress(ctx *runtime.Context, m *messages.Progress) {
	if f := c.fetch; f != nil && slices.Contains(m.Requests, f.number) {
		f.lastReplyAt = ctx.Now()
	}
}

func (c *Catalog) onFetchDue(ctx *runtime.Context, m fetchDue) {
	f := c.fetch
	if f == nil || f.number != m.number {
		return
	}
	if ctx.Now().Sub(f.lastReplyAt) > fetchGiveUp && !f.busy {
		c.installFailed(ctx, model.Errorf(model.CodeDeadlineExceeded, "install snapshot",
			"%s sent no piece of it for %v", f.req.Node, fetchGiveUp))
		return
	}
	if !f.busy && ctx.Now().Sub(f.lastReplyAt) >= f.repeatAfter {
		c.requestPiece(ctx)
	}
	ctx.After(f.repeatAfter, fetchDue{f.number})
}

// onFetchSnapshot reads a piece of a snapshot file for another catalog.
func (c *Catalog) onFetchSnapshot(ctx *runtime.Context, m *messages.FetchSnapshot) {
	to := ctx.Sender()
	fs := ctx.Runtime().FS()
	most := fetchPiece.Get(ctx)
	// The pin keeps the file while it is being fetched, even if newer snapshots are taken meanwhile.
	c.pins.hold(m.Index, ctx.Now())
	ctx.Offload(func() any {
		r := &messages.FetchSnapshotReply{Header: messages.ReplyHeader(m.Header), Index: m.Index, Offset: m.Offset}
		var err error
		r.Data, r.TotalBytes, err = snapshot.ReadPiece(fs, m.Index, m.Offset, most)
		r.Last = err == nil && m.Offset+uint64(len(r.Data)) == r.TotalBytes
		r.Error = messages.FromError(err)
		return &pieceRead{to: to, reply: r}
	})
}

// onPiece writes the piece that is next in line.
func (c *Catalog) onPiece(ctx *runtime.Context, m *messages.FetchSnapshotReply) {
	f := c.fetch
	if f == nil || m.Header.GetRequest() != f.number || m.Index != f.req.Index {
		return
	}
	if m.Offset != f.offset || f.busy {
		// The piece has come twice, so the sender's disk or link is slow, and nothing was lost. Each needless repeat
		// delays the next piece. If they came faster than the sender answers them, the download would never end.
		f.repeatAfter = min(2*f.repeatAfter, maxRepeatAfter)
		f.lastReplyAt = ctx.Now() // the sender is working towards the request that matters
		return
	}
	if err := m.Error.Err("fetch snapshot"); err != nil {
		c.installFailed(ctx, err)
		return
	}
	f.busy = true
	fs := ctx.Runtime().FS()
	number := f.number
	ctx.Offload(c.cfg.Steps.Append(messages.CatalogPath, func() any {
		err := snapshot.WritePiece(fs, m.Index, m.Offset, m.Data)
		return &pieceWritten{number: number, bytes: len(m.Data), last: m.Last, err: err}
	}))
}

// onPieceWritten requests the next piece. After the last one it builds a second index from the download, which verifies
// the snapshot while the current index stays in use.
func (c *Catalog) onPieceWritten(ctx *runtime.Context, m *pieceWritten) {
	f := c.fetch
	if f == nil || m.number != f.number {
		return
	}
	f.lastReplyAt = ctx.Now() // the time of this node's disk does not count against the sender
	f.busy = false
	if m.err != nil {
		c.installFailed(ctx, m.err)
		return
	}
	f.offset += uint64(m.bytes)
	if !m.last {
		c.requestPiece(ctx)
		return
	}
	f.busy = true
	req := f.req
	log := ctx.Log()
	loader := c.loader
	ctx.Offload(func() any {
		l := loader.build(snapshot.NewPiecesReader, req.Index)
		if l.err == nil && (l.meta.Term != req.Term) {
			l.err = model.Errorf(model.CodeCorrupt, "install snapshot", "it is of term %d, not %d",
				l.meta.Term, req.Term)
		}
		if l.err != nil {
			log.Error("a snapshot from the master is invalid", "error", l.err)
		}
		return &installed{number: m.number, state: l}
	})
}

// onInstalled runs twice for a verified snapshot. The first call adopts it, which moves the file into snapshots/, and
// the second replaces the catalog's state with it. A snapshot that contradicts the entries applied here is never
// adopted: recovery.GiveUpLog finds the replaced changes by the newest snapshot.
func (c *Catalog) onInstalled(ctx *runtime.Context, m *installed) {
	f := c.fetch
	// The new index is removed on return, unless a branch passes it on and sets unused to nil.
	unused := m.state.ix
	defer func() { discard(ctx, unused) }()
	if f == nil || m.number != f.number {
		return
	}
	if m.state.err != nil {
		c.installFailed(ctx, m.state.err)
		return
	}
	if from := c.replacedFrom(m.state); from != 0 && !m.adopted {
		c.fetch = nil
		err := model.Errorf(model.CodeStaleEpoch, "install snapshot",
			"the master's log continues at entry %d without the entries committed here, up to entry %d of term %d",
			from, c.cat.Applied(), c.term)
		ctx.Send(ctx.Runtime().Local(messages.LogPath),
			&messages.SnapshotInstalled{Index: f.req.Index, ReplacedFrom: from, Error: messages.FromError(err)})
		return
	}
	if fs, index := ctx.Runtime().FS(), f.req.Index; !m.adopted {
		unused = nil
		ctx.Offload(c.cfg.Steps.Append(messages.CatalogPath, func() any {
			m.adopted = true
			m.state.err = snapshot.Adopt(fs, index)
			return m
		}))
		return
	}
	c.fetch = nil
	// Entries are applied during a download. If they have reached the snapshot, the current state stays.
	if c.cat == nil || c.cat.Applied() < m.state.meta.Index {
		unused = nil
		c.takeOver(ctx, m.state)
		ctx.Log().Info("the state of the master was installed", "index", m.state.meta.Index, "from", f.req.Node)
	}
	ctx.Send(ctx.Runtime().Local(messages.LogPath),
		&messages.SnapshotInstalled{Index: f.req.Index, TermStarts: c.cat.Cluster().GetTermStarts()})
	c.answerWaiting(ctx)
}

// replacedFrom returns the index from which the snapshot's history differs from the entries applied here, or 0 if they
// agree. It also returns 0 if nothing is loaded or the cluster generations differ, in which case it does not compare.
func (c *Catalog) replacedFrom(l *loaded) uint64 {
	if c.cat == nil || c.cat.Cluster().GetGeneration() != l.cat.Cluster().GetGeneration() {
		return 0
	}
	leader := l.cat.Cluster().GetTermStarts()
	own := c.cat.Cluster().GetTermStarts()
	// Only the side whose voters were restored has a new master at the point where the logs part. That can be either.
	return cmp.Or(rules.ReplacedFrom(leader, own, c.term, c.cat.Applied()),
		rules.ReplacedFrom(own, leader, l.meta.Term, l.meta.Index))
}

func (c *Catalog) installFailed(ctx *runtime.Context, err error) {
	index := c.fetch.req.Index
	c.fetch = nil
	ctx.Send(ctx.Runtime().Local(messages.LogPath),
		&messages.SnapshotInstalled{Index: index, Error: messages.FromError(err)})
}

// pieceRead is a piece of a snapshot that is ready to be sent.
type pieceRead struct {
	to    *actor.PID
	reply *messages.FetchSnapshotReply
}
