package catalog

import (
	"github.com/asynkron/protoactor-go/actor"
	"go.etcd.io/raft/v3/raftpb"

	"tiercel/actors/runtime"
	rules "tiercel/cluster/catalog"
	"tiercel/cluster/logconf"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/kv"
	"tiercel/store/snapshot"
	"tiercel/store/vfs"
)

// Config configures the catalog.
type Config struct {
	// Indexes returns the store of the index for a new user, and ends the use by earlier ones. Nil: in memory.
	Indexes func() kv.Store
	// ChunkBytes is how much of a snapshot is collected and written at a time.
	ChunkBytes int
	// Loaded, if not nil, is called each time the state machine has been loaded, and with nil before it is closed.
	// The simulator's checkers use it to inspect the catalog and the voters between messages.
	Loaded func(cat *rules.Catalog, conf func() *raftpb.ConfState)
	// Direct, if not nil, gets a view of the state after each batch.
	Direct *Direct
	// Joined is set on a node that joined its cluster. Such a node may start without a snapshot.
	Joined   bool
	Takeover logconf.Takeover
	Knows    uint32 // newest cluster version of this program
	// Steps orders the changes of a downloaded snapshot. It must outlive restarts of the actor.
	Steps *vfs.Sequences[string]
}

const raftNormal = 0 // raftpb.EntryNormal

// Catalog is the actor.
type Catalog struct {
	cfg  Config
	cat  *rules.Catalog
	ix   kv.Stored
	meta snapshot.Meta // of the snapshot that was loaded or taken last

	onDisk    bool
	offloaded int // lookups
	feedPage  int // value of the knob

	loader      loader
	attempts    uint64 // to load; only the newest counts
	encodedConf []byte

	term     uint64
	conf     *raftpb.ConfState // voters at the applied index
	syncing  bool              // just loaded: the log may still send entries for the previous state
	backlog  backlog
	waiting  []waitingLookup
	watchers []*watcher
	snap     *snapshotting
	fetch    *fetching
	fetches  uint64
	pins     pins // snapshots that are being read

	ended             bool // the actor restarts or stops
	finalizing        bool // a finalizationDue is on its way
	logMembersChanged bool
	registrations     []string // nodes registered by the current batch of entries
}

type waitingLookup struct {
	from *actor.PID
	req  *messages.Lookup
}

// New makes the actor.
func New(cfg Config) *Catalog {
	if cfg.Direct == nil {
		cfg.Direct = &Direct{}
	}
	c := &Catalog{cfg: cfg, onDisk: cfg.Indexes != nil}
	if !c.onDisk {
		c.cfg.Indexes = func() kv.Store { return kv.Memory{} }
	}
	return c
}

// Receive handles one message.
func (c *Catalog) Receive(ctx *runtime.Context, msg any) {
	// If the handler panics, the actor restarts. Direct lookups run outside of it, so their view is withdrawn first.
	returned := false
	defer func() {
		if !returned { // a batch may be open
			c.abortSnapshot()
			c.cfg.Direct.publish(nil)
		}
	}()
	// The index reports a failed read by a panic, which Try turns into an error.
	err := kv.Try(func() { c.handle(ctx, msg) })
	returned = true
	if err == nil && c.ix != nil {
		err = c.ix.Err()
	}
	if err != nil && !c.ended {
		c.fail(ctx, model.Errorf(model.CodeInternal, "use index",
			"index/ cannot be read or written, so this node stops. Nothing is lost: check the disk, and start the "+
				"node again to rebuild the index: %w", err))
	}
}

func (c *Catalog) handle(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case *actor.Started:
		c.feedPage = feedPage.Get(ctx)
		c.load(ctx, nil)
	case *messages.RebuildIndex:
		c.onRebuildIndex(ctx, m)
	case *loaded:
		c.onLoaded(ctx, m)
	case *messages.AttachCatalog:
		c.drain(ctx)
		c.onAttach(ctx)
	case *messages.ApplyEntries:
		c.onApply(ctx, m)
	case *messages.Lookup:
		c.onLookup(ctx, m)
	case *messages.AwaitChanges:
		c.onAwaitChanges(ctx, m)
	case *watcher:
		c.onWatchTimeout(ctx, m)
	case lookedUp:
		c.onLookedUp(ctx, m)
	case *messages.TakeSnapshot:
		c.drain(ctx)
		c.onTakeSnapshot(ctx)
	case *messages.HurrySnapshot:
		c.onHurrySnapshot()
	case finalizationDue:
		c.onFinalizationDue(ctx, m)
	case *stepDone:
		c.onStepDone(ctx, m)
	case stepDue:
		c.nextStep(ctx, m.snap)
	case *messages.InstallSnapshot:
		c.drain(ctx)
		c.onInstallSnapshot(ctx, m)
	case *messages.Progress:
		c.onFetchProgress(ctx, m)
	case fetchDue:
		c.onFetchDue(ctx, m)
	case *messages.FetchSnapshot:
		c.onFetchSnapshot(ctx, m)
	case *pieceRead:
		ctx.SendBulk(m.to, m.reply)
	case *messages.FetchSnapshotReply:
		c.onPiece(ctx, m)
	case *pieceWritten:
		c.onPieceWritten(ctx, m)
	case *installed:
		c.onInstalled(ctx, m)
	case *actor.Restarting, *actor.Stopping:
		c.ended = true
		c.unload()
		c.cfg.Indexes() // ends offloaded work on the index: a build, or a wait for a full disk
	}
}
