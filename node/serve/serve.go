package serve

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	goruntime "runtime"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"

	"tiercel/actors"
	"tiercel/actors/runtime"
	"tiercel/actors/runtime/live"
	"tiercel/actors/task"
	"tiercel/cluster/model"
	"tiercel/cluster/pace"
	"tiercel/httpapi"
	"tiercel/httpapi/connection"
	"tiercel/httpapi/s3"
	"tiercel/internal/data/changes"
	"tiercel/internal/data/edge"
	"tiercel/internal/data/mirror"
	"tiercel/internal/data/recovery"
	"tiercel/internal/data/webhooks"
	"tiercel/internal/env"
	"tiercel/internal/platform"
	"tiercel/internal/services"
	"tiercel/internal/trust/certs"
	"tiercel/internal/trust/identity"
	"tiercel/internal/trust/issuers"
	"tiercel/internal/trust/licensing"
	"tiercel/internal/trust/removals"
	"tiercel/internal/trust/sealing"
	"tiercel/internal/version"
	"tiercel/messages"
	"tiercel/node/address"
	"tiercel/node/config"
	"tiercel/node/localnode"
	"tiercel/store/kv/lsm"
	"tiercel/store/vfs"
)

// stepTimeout limits each step that a request asks of the actors: a lookup, a commit, or one part of a large body.
// While there is no master, a write waits this long for one.
const stepTimeout = 30 * time.Second

// shutdownTimeout limits how long a shutdown waits for requests in flight.
const shutdownTimeout = 15 * time.Second

// starting is the reason why a node is not ready, until it knows a more specific one.
const starting = "the node is starting"

// serving is one running node. open creates its parts one after another, and close stops them. A start can fail at any
// step, so close must expect each part to be nil.
type serving struct {
	cfg    config.Server
	log    *slog.Logger
	stdout io.Writer
	env    env.Env // the real clock and goroutines; it logs their panics

	// base is the context of background work. It does not derive from the context of Run, because the requests that
	// drain during a shutdown still need that work. close cancels it after the last of them.
	base   context.Context
	cancel context.CancelFunc
	runner *task.Runner // runs the tasks, under base

	// Storage and actors.
	memory   memory
	data     *actors.Data // the data directory and the disks
	indexes  *lsm.Dir     // the catalog's index on disk
	node     *live.Node   // the actor runtime and the network between nodes
	client   *edge.Client // the blocking interface to the actors
	services *services.Registry
	replayer *recovery.Replayer // repeats the changes that this node knew and the cluster has lost
	links    *nodeLinks         // replication to other clusters
	changes  *changes.Reader    // reads change feeds, for clients and webhooks
	webhooks *webhooks.Service  // delivers them, on the master
	mirror   *mirror.Mirror     // fetches models from an upstream hub

	// Access control.
	secrets  secrets
	identity *identity.Directory // this node's copy of the cluster's credentials
	issuers  *issuers.Verifier   // verifies OpenID Connect tokens
	removals *removals.List      // the nodes whose certificates are rejected; nil without TLS between nodes
	sealer   *sealing.Sealer     // encrypts stored secrets and STS session tokens
	licence  licensing.File

	// Interfaces for clients.
	listener   net.Listener // of --http
	s3Listener net.Listener // nil if S3 is off
	http       *httpapi.Server
	policies   *s3.BucketCache    // bucket policies, shared by all interfaces
	windows    connection.Windows // limits TCP receive windows while the network link is full

	// The address that other nodes use; see network.go.
	machine     address.Machine
	chosenIP    string                 // the IP address that the node has chosen; empty if the settings name one
	addressNote atomic.Pointer[string] // why other nodes may not reach this one, or ""

	// Monitoring.
	registry         *prometheus.Registry
	tracer           trace.Tracer // nil if tracing is off
	closeTraces      func()
	state            atomic.Pointer[readiness]
	wasReady         atomic.Bool // the channel ready is closed, or is about to be
	hasBuckets       atomic.Bool // the buckets of --buckets exist
	catchUp          catchUp
	lastFileWarnings atomic.Pointer[[]*messages.Warning] // a copy for actors, which must not wait for a disk

	// The stages of the start. Each channel is closed once, in this order, when its stage is reached.
	ready        chan struct{} // the node has had a master; it stays closed if that master is lost
	certified    chan struct{} // a managed node has its certificate; on other nodes, this is the channel ready
	mayOpen      chan struct{} // the cluster has no credentials either; nil unless an open node must ask for that
	printedReady chan struct{} // the ready line is printed

	// The two ways in which a node exits by itself. Run receives from both.
	halted chan error // the process must end without a clean stop
	failed chan error // the node stops cleanly, and Run returns the error
}

// readiness says whether the node can serve writes, and why not.
type readiness struct {
	ok     bool
	reason string
}

// haltedError is the error of a node that has halted. StartAgain restarts the process if the error asks for that.
type haltedError struct {
	error
	ports []string // the arguments with which the next process listens on the same ports
}

func (e *haltedError) Unwrap() error { return e.error }

// Run starts a node and serves until ctx ends. It then stops the node cleanly, and returns nil unless that fails. It
// returns an error earlier if the node cannot start, fails or halts. If ctx ends while the node still waits for its
// network, the error is that of ctx.
//
// Once requests can be served, Run prints the ready line, with the node's addresses and id, to stdout. Scripts and
// tests wait for that line.
func Run(ctx context.Context, cfg config.Server, log *slog.Logger, stdout io.Writer) (err error) {
	s := newServing(cfg, log, stdout)

	// This ballast keeps a small heap from being collected every few milliseconds under load, which costs 5 % of the
	// CPU. It is never touched, so it takes no physical memory.
	heapBallast := make([]byte, s.memory.floor)
	defer goruntime.KeepAlive(heapBallast)

	defer func() { err = s.finish(err) }()

	// Begin before open, which may wait indefinitely for the network or for the node's first certificate.
	stopNotifying := s.notifySystemd(ctx)
	defer stopNotifying()

	if err := s.open(ctx); err != nil {
		return err
	}
	// Only now revoke the credentials that have left the token file or the root key. A deployment that fails to start
	// then revokes nothing, and its rollback finds the credentials that worked before.
	s.secrets.tokens.StartRecording()
	s.serveClients()

	// Wait until the node can serve. A node without a master already accepts connections, and can say why it waits.
	select {
	case <-s.lastStage():
		s.printReady(ctx)
	case err := <-s.halted:
		// The cluster may have rejected this node for lack of a licence. Say whether its own --license would help.
		return &haltedError{s.licence.ExplainRefusal(err, s.cfg.License, s.env.Now()), s.samePorts()}
	case err := <-s.failed:
		return err
	case <-ctx.Done():
		return nil
	}

	select {
	case <-ctx.Done():
		log.Info("stopping")
		s.withdraw() // hands over the leadership, and gives load balancers time to notice
		return nil
	case err := <-s.halted:
		return &haltedError{err, s.samePorts()}
	case err := <-s.failed:
		return err
	}
}

// newServing returns a node of which no part is open. It also sets the memory limit of the process.
func newServing(cfg config.Server, log *slog.Logger, stdout io.Writer) *serving {
	s := &serving{
		cfg: cfg, log: log, stdout: stdout, machine: address.Local{},
		ready: make(chan struct{}), printedReady: make(chan struct{}),
		halted: make(chan error, 1), failed: make(chan error, 1),
	}
	s.state.Store(&readiness{reason: starting})
	s.addressNote.Store(new(""))
	s.env = env.Guard{Env: env.Live{}, Report: s.logPanic}
	s.base, s.cancel = context.WithCancel(context.Background())
	s.runner = task.NewRunner(s.base, live.TaskEnv{})
	s.memory = limitMemory(log)
	return s
}

// lastStage returns the channel that is closed when the node may serve clients.
func (s *serving) lastStage() <-chan struct{} {
	// Only a node that is not managed has mayOpen. Its certified is the same as ready, which is closed first.
	if s.mayOpen != nil {
		return s.mayOpen
	}
	return s.certified
}

// printReady prints the ready line. It first waits for the cluster's credentials and for the node's disks, because a
// script sends its first request as soon as it has read the line.
func (s *serving) printReady(ctx context.Context) {
	s.awaitIdentity(ctx)
	s.awaitDisks(ctx)
	fmt.Fprintf(s.stdout, "ready http=%s rpc=%s node=%s%s\n", s.listener.Addr(), s.node.Address(),
		s.data.Dir.Identity().NodeID, s.s3InReadyLine())
	s.printJoinCommand(s.stdout)
	close(s.printedReady)
}

// finish stops the node, unless it has halted. reason is why Run ends, or nil. finish returns the error of Run.
func (s *serving) finish(reason error) error {
	// If the cluster has removed the node whose disks this one has found, this turns reason into a halt, after which
	// the process restarts under a new id.
	err := s.succeedRemovedNode(reason)

	// A halted node exits without a clean stop: its disk may have failed, and its requests would never finish.
	// Clients see a broken connection and try another node.
	var halted *haltedError
	if errors.As(err, &halted) {
		return err
	}
	return errors.Join(err, s.close())
}

// open creates all parts of the node, and starts its actors. It opens the ports for clients, but accepts no connections
// on them yet.
func (s *serving) open(ctx context.Context) error {
	var err error
	if s.licence, err = licensing.Read(s.cfg.License); err != nil {
		return err
	}
	// This comes early: the listeners need the machine's addresses, and the disk of the data directory may be mounted
	// as late as the network comes up.
	if err := s.awaitNetwork(ctx); err != nil {
		return err
	}
	if err := platform.CheckRootMayWrite(filepath.Join(s.cfg.DataDir, "node.yaml")); err != nil {
		return model.Errorf(model.CodePermissionDenied, "open data directory", "%w", err)
	}
	dataFS, err := vfs.NewDirFS(s.cfg.DataDir)
	if err != nil {
		return err
	}

	// An invalid file, or a port for clients that is in use, ends the start here, before openData gives a new directory
	// its identity. The port for other nodes needs that identity, and is opened later.
	if err := s.openSecrets(); err != nil {
		return err
	}
	if err := s.listenHTTP(); err != nil {
		return err
	}
	if err := s.listenS3(); err != nil {
		return err
	}
	if err := s.openData(ctx, dataFS); err != nil {
		return err
	}

	s.openAudit()
	// These warnings are also in the status, but operators read the log at a start.
	for _, w := range s.ownWarnings() {
		s.log.Warn("access control of this node", "reason", w.Text)
	}
	if err := s.openTraces(s.data.Dir.Identity().NodeID); err != nil {
		return err
	}
	return s.startNode(ctx)
}

// openData opens the data directory, or initializes a new one, and reads what the node has stored in it.
func (s *serving) openData(ctx context.Context, dataFS vfs.FS) error {
	// These two steps concern a new data directory, so they must see it before it is initialized. The first rejects a
	// --join that names a port for clients. The second finds out whether the disks already belong to a node, as after
	// the loss of its data directory. The new directory then takes over that node's id.
	if err := s.checkJoin(ctx, dataFS); err != nil {
		return err
	}
	formerDisks, err := s.formerDisks(ctx, dataFS)
	if err != nil {
		return err
	}

	joins := len(s.cfg.Join) > 0
	s.data, err = actors.OpenDataWithDisks(dataFS, recovery.OpenLive, rand.Reader, joins, formerDisks...)
	if err != nil {
		return err
	}
	s.prepareAuthentication()
	s.saveAddress()
	createNewDisks(ctx, s.env, s.cfg.Disks, s.data.Dir.Identity().Mounts)
	s.indexes = s.newIndexes() // before the next return, because close expects it once data is set

	// Load the revoked credentials, so that they stay revoked if an older token file has returned.
	if err := s.secrets.tokens.Remember(s.cfg.DataDir, s.env.Now); err != nil {
		return err
	}

	s.warnSetAside(s.data.Dir.SetAside())
	// GaveUp describes a log that the node has quarantined. That is routine, and needs no warning, if the master has
	// removed the node from the log's members.
	if discarded := s.data.GaveUp; discarded != nil && !discarded.Removed {
		s.log.Warn("this node had to discard its log", "notice", discarded.Notice())
	}
	return nil
}

// startNode starts the network, creates the services that call the actors, and then starts the actors. The actors come
// last, because they and their tasks immediately call back into those services.
func (s *serving) startNode(ctx context.Context) error {
	// A managed node needs a certificate before it can talk to other nodes. joinService answers new nodes that have
	// none yet, and is nil unless this node is managed.
	joinService, err := s.openManaged(ctx)
	if err != nil {
		return err
	}

	id := s.data.Dir.Identity()
	s.registry = prometheus.NewRegistry()
	waits := runtime.NewWaits(s.registry) // the metrics of where requests wait
	s.windows.Waits = waits
	s.node, err = live.New(live.Config{
		Node: id.NodeID, Incarnation: id.Incarnation, FS: s.data.Dir.FS, Fence: s.data,
		RPC: s.cfg.RPC, Advertise: s.cfg.Advertise, HTTP: s.httpURL(cmp.Or(s.cfg.Advertise, s.cfg.RPC)),
		TLS: s.secrets.certs.Nodes(), NodeOf: certs.NodeOf, Insecure: s.cfg.Insecure, Joins: joinService,
		Log: s.log, Metrics: s.registry, Tracer: s.tracer, Waits: waits, WrapAccepted: s.windows.Manage,
		OnHalt: func(reason error) { s.halted <- reason },
	})
	if err != nil {
		return err
	}
	s.client = s.newEdge(id.NodeID, waits)

	// Access control. The sealer needs the credentials, and a managed node's certificate authority needs both. The
	// removed nodes must be known before the first actor talks to a peer.
	s.secrets.keys.Cluster = s.client
	s.openIdentity()
	if err := s.openSealing(); err != nil {
		return err
	}
	if err := s.openRemovals(); err != nil {
		return err
	}
	s.attachManaged()

	s.registerMetrics()
	s.policies = s3.NewBucketCache(s.client)
	s.links = s.newLinks()
	s.changes = changes.NewReader(s.client, s.env)
	s.webhooks = s.newWebhooks()
	s.mirror = mirror.New(env.Live{}, s.cfg.Hub, s.client, s.log, s.secrets.audit.Write)
	s.replayer = &recovery.Replayer{Cluster: s.client, FS: s.data.Dir.FS, Log: s.log}
	s.lastFileWarnings.Store(new(s.fileWarnings())) // the worker may read them before their task has run
	s.http = s.newHTTPServer(id.NodeID, waits)

	_, err = actors.Start(s.node, s.data, s.actorOptions())
	return err
}

// newEdge returns the blocking interface to the actors. It holds only their addresses, so they need not run yet.
func (s *serving) newEdge(self model.NodeID, waits pace.Waits) *edge.Client {
	return edge.New(edge.Config{
		Node: string(self), Env: s.env, Asker: s.node.Edge(), Disks: &s.data.Disks, Keys: s.secrets.keys,
		Gateway: s.node.Local(messages.GatewayPath), Catalog: actors.Catalog(s.node),
		History:     s.node.Local(messages.HistoryPath),
		Disk:        func(id string) *actor.PID { return runtime.DiskActor(s.node, id) },
		Root:        func(n model.NodeID) *actor.PID { return s.node.Peer(n, messages.NodePath) },
		PeerGateway: func(n model.NodeID) *actor.PID { return s.node.Peer(n, messages.GatewayPath) },
		Outside:     func() bool { return s.data.Dir.Identity().ClusterID == "" }, // it belongs to no cluster yet

		Ready: s.isReady, StatDirectly: s.data.Lookups.Stat, Waits: waits,
		BodyCredit: s.memory.bodies, StepTimeout: stepTimeout, Reads: s.readLimits(),
		Location: &messages.NodeLocation{Host: host(s.cfg), Rack: s.cfg.Rack, Dc: s.cfg.DC},
	})
}

// actorOptions translates the node's settings into those of its actors.
func (s *serving) actorOptions() actors.Options {
	opt := actors.DefaultOptions()

	// The blocking code that actors start, and the functions through which they read or report the node's state.
	opt.Runner = s.runner
	opt.Tasks = s.tasks()
	opt.DriveLink = s.links.Drive
	opt.Indexes = s.indexes.Attach
	opt.Mover = s.mover().Job
	opt.StartCall = s.services.Start
	opt.Announced = s.announced
	opt.Left = s.node.Edge().Left
	opt.HeldKeys = s.secrets.keys.Held
	opt.TokenFile = s.tokenFile
	opt.Notices = s.reportedWarnings
	opt.Traffic = s.http.TakeTraffic

	s.limitLogMemory(&opt)
	opt.QueueBytes += s.memory.bodies + s.memory.batches // the gateway must not reject what the edge has admitted
	s.setIntervals(&opt)

	opt.Join = s.cfg.Join
	opt.Failover = s.cfg.Failover
	opt.License = s.licence.Initial(s.data.Dir.Identity().ClusterID, s.env.Now(), s.log)
	opt.LicenseKeys = s.licence.Keys
	opt.RandomPort = portOf(s.cfg.RPC) == "0"

	opt.Worker = &messages.WorkerRow{
		Address: s.node.Address(), Dc: s.cfg.DC, Rack: s.cfg.Rack, Host: host(s.cfg),
		Http: s.httpURL(s.node.Address()), Version: version.String(), Incarnation: s.data.Dir.Identity().Incarnation,
		Name: cmp.Or(s.cfg.Name, s.cfg.Host, hostname()),
	}
	// Without --host, the failure domain is usually the machine's id, so commands need a readable name for it.
	if s.cfg.Host == "" {
		opt.Worker.Hostname = hostname()
	}
	s.diskOptions(&opt)
	return opt
}

// setIntervals sets the intervals and timeouts of the actors.
func (s *serving) setIntervals(opt *actors.Options) {
	// Raft counts time in ticks. For a short --master-heartbeat-interval, shorten the tick to a quarter of it, so that
	// a whole number of ticks comes close to the interval. The three lower bounds here have no effect on an interval
	// that package config accepts.
	opt.Tick = min(opt.Tick, max(10*time.Millisecond, s.cfg.MasterHeartbeatInterval/4))
	opt.HeartbeatTicks = max(1, int(s.cfg.MasterHeartbeatInterval/opt.Tick))
	// Voters normally campaign after three missed heartbeats, one after another in the order of their rank. Raft's own
	// election timeout ignores that order, so it is only a fallback, after four and a half intervals.
	opt.ElectionTicks = max(10, 9*opt.HeartbeatTicks/2)

	opt.HeartbeatInterval = s.cfg.HeartbeatInterval
	opt.ArchiveEvery = s.cfg.JournalInterval
	opt.DefaultBudget = stepTimeout
	// An upload must not expire while its client is allowed to pause.
	opt.UploadIdle = max(opt.UploadIdle, s.cfg.StallTimeout+2*stepTimeout)
	// Check the disk for each heartbeat and at least every second, so that a full disk is noticed before the log runs
	// out of space.
	opt.ReportEvery = min(opt.ReportEvery, s.cfg.HeartbeatInterval)
}

// announced records whether the node can serve writes, and why not. The member and gateway actors call it whenever that
// changes, possibly at the same time. It must not block them, and must close ready only once.
func (s *serving) announced(ok bool, reason string) {
	s.state.Store(&readiness{ok: ok, reason: reason})
	if ok && s.wasReady.CompareAndSwap(false, true) {
		close(s.ready)
	}
}

// isReady reports whether the node can serve writes now, and otherwise returns the reason.
func (s *serving) isReady() (ok bool, reason string) {
	state := s.state.Load()
	if state.ok && !s.data.Worker.Started() {
		return false, "the node is opening its disks"
	}
	return state.ok, state.reason
}

// close stops the parts that are open, from the top down, so that no part outlives one that it uses: the HTTP server,
// the tasks, the actors, and the files. It continues after an error, and returns all errors.
func (s *serving) close() error {
	var errs []error

	// The lock on the file of the local admin token tells the command line that this node runs. Release it before
	// another process can take the port, or the command line would send the token to that process.
	if s.secrets.local != nil {
		s.secrets.local.Unlock()
	}
	if s.http != nil {
		ctx, cancel := s.env.Timeout(context.Background(), shutdownTimeout)
		defer cancel()
		errs = append(errs, s.http.Shutdown(ctx))
	}
	s.cancel()
	s.runner.Stop()

	// Shutdown has closed the listeners that were served, so an error is expected. After a failed start they are open.
	if s.listener != nil {
		_ = s.listener.Close()
	}
	if s.s3Listener != nil {
		_ = s.s3Listener.Close()
	}
	if s.secrets.audit != nil {
		s.secrets.audit.Close() // after the requests and the tasks, which write to it
	}

	if s.node != nil {
		s.indexes.Unthrottle() // an actor that waits for room on a full disk could not stop
		err := s.node.Stop()
		if err == nil { // otherwise actors may still be using the disks
			s.closeDisks()
		}
		errs = append(errs, err)
	}
	if s.data != nil {
		_ = localnode.Remove(s.cfg.DataDir) // if the file stays, its token is invalid anyway
		errs = append(errs, s.indexes.Close(), s.data.Close())
	}
	if s.closeTraces != nil {
		s.closeTraces()
	}
	return errors.Join(errs...)
}
