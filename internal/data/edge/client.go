package edge

import (
	"cmp"
	"context"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime/live"
	"tiercel/cluster/model"
	"tiercel/cluster/pace"
	"tiercel/internal/data/barrier"
	"tiercel/internal/data/credit"
	"tiercel/internal/data/edge/backlog"
	"tiercel/internal/data/edge/fetch"
	"tiercel/internal/data/readindex"
	"tiercel/internal/env"
	"tiercel/messages"
	"tiercel/store/volume"
)

// Asker sends a request to an actor and waits for the matching reply. It gives up when ctx ends, or soon after the
// budget in the request's header.
type Asker interface {
	Ask(ctx context.Context, to *actor.PID, msg messages.Headed) (proto.Message, error)
}

// Config is what a Client needs.
type Config struct {
	Asker       Asker
	Gateway     *actor.PID
	Catalog     *actor.PID
	History     *actor.PID
	Root        func(model.NodeID) *actor.PID // the root actor of a node
	PeerGateway func(model.NodeID) *actor.PID // the gateway of a node
	Disks       *volume.Disks                 // the open disks of this node; nil: none
	Node        string                        // id of this node
	Disk        func(id string) *actor.PID    // the actor of a disk of any node
	BodyCredit  int64                         // maximum bytes of bodies held in memory
	StepTimeout time.Duration                 // of one step: a part, a commit, a lookup
	Ready       func() (ok bool, reason string)
	// Outside reports whether the node belongs to no cluster yet. It may be nil.
	Outside func() bool
	// StatDirectly answers a lookup without the gateway, or returns nil. It may be nil.
	StatDirectly func(*messages.Stat) *messages.StatReply
	// Env provides the clock and goroutines; nil: the real ones.
	Env env.Env
	// Waits receives the time for which requests wait in the edge.
	Waits pace.Waits
	// Location is where this node is, and Reads limits its reads from other nodes.
	Location *messages.NodeLocation
	Reads    fetch.Config
	// Keys is the keyring of the node; nil: it has none.
	Keys model.Keys
	// Salts replaces crypto/rand in a simulation. The parts of an upload read it concurrently.
	Salts io.Reader
	// Shrink halves all size thresholds and buffers that many times, at most 12. A simulation sets it, so that small
	// files take the path of large ones.
	Shrink int
}

// Client is safe for concurrent use.
type Client struct {
	cfg      Config
	credit   *bodyCredit
	backlog  *backlog.Backlog
	holders  holders
	fetcher  *fetch.Fetcher
	licensed licensed
	recent   atomic.Pointer[recentCluster]
	local    sync.Map // of *localDisk, by id
	rules    ruleCache
	pins     atomic.Uint64 // id of the newest

	diskReads  sync.Pool   // completed ones, for reuse; the garbage collector frees abandoned ones
	singleNode atomic.Bool // parts do not cross the network, as of the last upload
}

// New makes a client.
func New(cfg Config) *Client {
	cfg.Env = env.OrLive(cfg.Env)
	cfg.Disks = cmp.Or(cfg.Disks, &volume.Disks{})
	cfg.Reads.Env = cfg.Env
	cfg.Reads.Waits = cfg.Waits
	c := &Client{cfg: cfg, credit: newCredit(cfg.Env, cfg.BodyCredit), backlog: backlog.New(cfg.Env, cfg.Ready)}
	c.credit.shrink = cfg.Shrink
	c.diskReads.New = newDiskRead
	c.fetcher = fetch.New(cfg.Reads, c.askDisk)
	return c
}

// waitFor begins a wait for a resource. The caller calls ended when the wait is over.
func (c *Client) waitFor(r pace.Resource) (ended func()) {
	if c.cfg.Waits == nil {
		return func() {}
	}
	began := c.cfg.Env.Now()
	return func() { c.cfg.Waits.Add(r, 1, c.cfg.Env.Now().Sub(began)) }
}

// Ready reports whether the node can serve, and why not.
func (c *Client) Ready() (bool, string) { return c.cfg.Ready() }

// ask sends a request to the gateway, waits for one step's time, and returns the reply. An error in the reply is not
// looked at: see consult.
func ask[R proto.Message](ctx context.Context, c *Client, msg messages.Headed) (R, error) {
	var none R
	msg.GetHeader().BudgetMs = c.cfg.StepTimeout.Milliseconds()
	// Package readindex decides whether a lookup needs a new read index, from all that its request has exchanged.
	exchange := readindex.Begin(ctx, c.cfg.Env, msg)
	reply, err := c.cfg.Asker.Ask(ctx, c.cfg.Gateway, msg)
	defer func() { exchange.End(reply, c.cfg.Node) }()
	for waited := time.Duration(0); err != nil && noActor(err) && waited < c.cfg.StepTimeout; waited += noActorPause {
		// The node has not been admitted yet, or its gateway is being restarted.
		if !c.cfg.Env.Sleep(ctx, noActorPause) {
			return none, cmp.Or(c.outside(), err)
		}
		msg.GetHeader().BudgetMs = max(1, (c.cfg.StepTimeout - waited).Milliseconds())
		reply, err = c.cfg.Asker.Ask(ctx, c.cfg.Gateway, msg)
	}
	if err != nil {
		return none, err
	}
	r, ok := reply.(R)
	if !ok {
		return none, model.Errorf(model.CodeInternal, "ask", "the gateway answered %T to %T", reply, msg)
	}
	// Note what the request has read or written. Package barrier decides from that whether its response must wait.
	barrier.Record(ctx, msg, r)
	return r, nil
}

// outside returns what the node waits for, as no_master, if it belongs to no cluster yet.
func (c *Client) outside() error {
	if c.cfg.Outside == nil || !c.cfg.Outside() {
		return nil
	}
	_, reason := c.Ready()
	return model.Errorf(model.CodeNoMaster, "ask", "%s", reason)
}

const noActorPause = 25 * time.Millisecond

// noActor reports whether a request failed because there is no gateway at the moment.
func noActor(err error) bool { return model.ReasonOf(err) == live.NoActor }

// Stat returns a file's row, or not_found. With withVolumes it adds the rows of the volumes that have the content.
//
// Without a master it answers from this node's catalog, which may be out of date: the reply is marked unchecked, and if
// the file is not there the error is no_master, because the file may exist.
func (c *Client) Stat(ctx context.Context, tenant, path string, withVolumes bool) (*messages.StatReply, error) {
	return c.stat(ctx, &messages.Stat{Tenant: tenant, Path: path, WithVolumes: withVolumes})
}

// statChecked is Stat for a write that depends on the answer: it waits for a master.
func (c *Client) statChecked(ctx context.Context, tenant, path string) (*messages.StatReply, error) {
	return c.stat(ctx, &messages.Stat{Header: &messages.Header{CheckedOnly: true}, Tenant: tenant, Path: path})
}

func (c *Client) stat(ctx context.Context, msg *messages.Stat) (r *messages.StatReply, err error) {
	if r = c.statDirectly(ctx, msg); r != nil {
		barrier.Record(ctx, msg, r)
		err = r.Error.Err("stat")
	} else {
		if msg.Header == nil { // Stat omits it, which saves a direct lookup an allocation
			msg.Header = &messages.Header{}
		}
		r, err = consult[*messages.StatReply](ctx, c, "stat", msg)
	}
	// The reply may name the members of the file's volumes, which saves the following read a lookup. The cluster
	// generation is part of the read cache's keys.
	c.holders.learn(r)
	if err == nil {
		c.holders.generation.Store(r.EpochGeneration)
	}
	return r, err
}

// statDirectly returns nil if the gateway must answer.
func (c *Client) statDirectly(ctx context.Context, msg *messages.Stat) *messages.StatReply {
	// Volumes are requested for a receipt. That needs the faults that the master has announced to the gateway.
	if c.cfg.StatDirectly == nil || msg.WithVolumes || ctx.Err() != nil {
		return nil
	}
	if ready, _ := c.Ready(); !ready {
		return nil
	}
	return c.cfg.StatDirectly(msg)
}

// Delete removes a file. It returns not_found if there is none.
func (c *Client) Delete(
	ctx context.Context, tenant, path string, cond *messages.Conditions,
) (*messages.CommandResult, error) {
	return c.mutate(ctx, "delete", &messages.Delete{
		Header: &messages.Header{}, Tenant: tenant, Path: path, Conditions: cond,
	})
}

// Move renames a file. Its tier and content stay as they are.
func (c *Client) Move(ctx context.Context, tenant, from, to string, overwrite bool) (*messages.CommandResult, error) {
	return c.mutate(ctx, "move", &messages.Move{
		Header: &messages.Header{}, Tenant: tenant, From: from, To: to, Overwrite: overwrite,
	})
}

// Compose logs a ComposeFile. It returns source_changed if a part has another version by now.
func (c *Client) Compose(ctx context.Context, compose *messages.ComposeFile) (*messages.CommandResult, error) {
	return c.mutate(ctx, "compose", &messages.Compose{Header: &messages.Header{}, Compose: compose})
}

func (c *Client) mutate(ctx context.Context, op string, msg messages.Headed) (*messages.CommandResult, error) {
	msg.GetHeader().Principal = credit.PrincipalOf(ctx)
	msg.GetHeader().Author = messages.AuthorOf(ctx)
	r, err := consult[*messages.MutationReply](ctx, c, op, msg)
	return r.GetResult(), err
}

// List returns one page. Unless the request's header says checked_only, the page may come from this node's catalog
// while there is no master, and is then marked unchecked.
func (c *Client) List(ctx context.Context, req *messages.List) (*messages.ListReply, error) {
	done, err := credit.AwaitListingTurn(ctx, req.Tenant, req.Limit)
	if err != nil {
		return nil, err
	}
	defer done()
	req.Header = &messages.Header{CheckedOnly: req.Header.GetCheckedOnly()}
	return consult[*messages.ListReply](ctx, c, "list", req)
}

// Query is List for the other rows of the catalog. Most callers use it through messages.Ask.
func (c *Client) Query(ctx context.Context, q *messages.Query) (*messages.QueryReply, error) {
	done, err := credit.AwaitListingTurn(ctx, q.Tenant, rowsOf(q))
	if err != nil {
		return nil, err
	}
	defer done()
	return consult[*messages.QueryReply](ctx, c, "query", q)
}

// rowsOf returns for how many rows a query needs a listing turn. The default is 0, a full page, so a new kind of query
// cannot let one caller occupy the catalog.
func rowsOf(q *messages.Query) uint32 {
	// A limit of one row is below the size at which credit.AwaitListingTurn takes a turn.
	const noTurn = 1
	if traits := q.Traits(); traits.GetSmall() || traits.GetUrgent() {
		return noTurn
	}
	switch kind := q.Kind.(type) {
	case *messages.Query_Buckets, *messages.Query_Encoding, *messages.Query_Lifecycle:
		// Downloads need these settings, and share their lookups. They must not wait behind listings.
		return noTurn
	case *messages.Query_Releases:
		// Only the first page of releases needs a turn, which a listing then holds for its other pages. The download of
		// a mirrored file polls for releases after the last one for minutes, and must not occupy a turn meanwhile.
		if kind.Releases.GetAfter() != "" {
			return noTurn
		}
	case *messages.Query_ReleaseDirectories:
		return kind.ReleaseDirectories.GetLimit()
	case *messages.Query_Changes:
		return kind.Changes.GetLimit()
	case *messages.Query_Uploads:
		return kind.Uploads.GetLimit()
	case *messages.Query_Parts:
		return kind.Parts.GetLimit()
	}
	return 0
}

// Status returns the state of the cluster, with the totals of all volumes and at least the rows of those on the nodes.
func (c *Client) Status(ctx context.Context, nodes ...string) (*messages.ClusterStatusReply, error) {
	if err := c.outside(); err != nil {
		return nil, err
	}
	r, err := consult[*messages.ClusterStatusReply](ctx, c, "status",
		&messages.ClusterStatus{Header: &messages.Header{}, Select: &messages.VolumeSelection{OnNodes: nodes}})
	if err != nil {
		return nil, err
	}
	if r.License = c.describeLicense(r); r.License != nil {
		r.Warnings = append(r.Warnings, r.License.Warnings...)
	}
	return r, nil
}
