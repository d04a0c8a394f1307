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
	"tiercel/httpapi"
	"tiercel/httpapi/connection"
	"tiercel/httpapi/s3"
	"tiercel/internal/data/backups"
	"tiercel/internal/data/edge"
	"tiercel/internal/data/mirror"
	"tiercel/internal/data/recovery"
	"tiercel/internal/env"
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

// stepTimeout bounds one step of a request behind the edge: a lookup, a commit,
// one part of a large body. While there is no master writes wait up to this long.
const stepTimeout = 30 * time.Second

// shutdownTimeout limits how long a shutdown waits for requests in flight.
const shutdownTimeout = 15 * time.Second

const starting = "the node is starting"

// Run serves until ctx ends, then stops cleanly and returns nil. It prints the
// ready line to stdout once requests can be served.
func Run(ctx context.Context, cfg config.Server, log *slog.Logger, stdout io.Writer) (err error) {
	s := &serving{
		cfg: cfg, log: log, stdout: stdout, halted: make(chan error, 1), failed: make(chan error, 1),
		ready: make(chan struct{}), printedReady: make(chan struct{}), machine: address.Local{},
	}
	s.state.Store(&readiness{reason: starting})
	s.addressNote.Store(new(""))
	s.env = env.Guard{Env: env.Live{}, Report: s.logPanic}
	s.base, s.cancel = context.WithCancel(context.Background())
	s.runner = task.NewRunner(s.base, env.Live{})
	s.memory = limitMemory(log)
	// This ballast keeps a small heap from being collected every few milliseconds under load, which costs 5 % of the
	// CPU. It is never touched, so it takes no memory.
	floor := make([]byte, s.memory.floor)
	defer goruntime.KeepAlive(floor)
	defer func() {
		err = s.succeedRemovedNode(err)
		// A halted node exits without a clean stop: its disk may have failed, and its requests would never finish.
		// Clients see a broken connection and try another node.
		var halted *haltedError
		if !errors.As(err, &halted) {
			err = errors.Join(err, s.close())
		}
	}()
	defer s.notifySystemd(ctx)() // a node may wait in open for its network or its first certificate
	if err := s.open(ctx); err != nil {
		return err
	}
	s.secrets.tokens.StartRecording()
	s.serveClients()
	serves := s.certified
	if s.mayOpen != nil {
		serves = s.mayOpen // it is closed after ready, and the node has no managed certificate
	}
	select {
	case <-serves:
		s.awaitIdentity(ctx)
		s.awaitDisks(ctx)
		fmt.Fprintf(stdout, "ready http=%s rpc=%s node=%s%s\n", s.listener.Addr(), s.node.Address(),
			s.data.Dir.Identity().NodeID, s.s3Ready())
		s.printJoinCommand(stdout)
		close(s.printedReady)
	case err := <-s.halted:
		return &haltedError{s.licence.ExplainRefusal(err, s.cfg.License, s.env.Now()), s.samePorts()}
	case err := <-s.failed:
		return err
	case <-ctx.Done():
		return nil
	}
	select {
	case <-ctx.Done():
		log.Info("stopping")
		s.withdraw()
		return nil
	case err := <-s.halted:
		return &haltedError{err, s.samePorts()}
	case err := <-s.failed:
		return err
	}
}

// haltedError is why the node halted, and how the next process listens on the same ports.
type haltedError struct {
	error
	ports []string
}

func (e *haltedError) Unwrap() error { return e.error }

// readiness says whether the node can serve writes, and why not.
type readiness struct {
	ok     bool
	reason string
}

// serving is one running node; its parts are closed in reverse order.
type serving struct {
	cfg         config.Server
	log         *slog.Logger
	stdout      io.Writer
	env         env.Env         // logs the panics of its goroutines
	base        context.Context // ends after the last request
	cancel      context.CancelFunc
	runner      *task.Runner
	data        *actors.Data
	indexes     *lsm.Dir
	node        *live.Node
	client      *edge.Client
	identity    *identity.Directory
	issuers     *issuers.Verifier
	services    *services.Registry
	removals    *removals.List // nil without TLS between nodes
	sealer      *sealing.Sealer
	licence     licensing.File
	registry    *prometheus.Registry
	memory      memory
	listener    net.Listener
	s3          net.Listener // nil: off
	http        *httpapi.Server
	policies    *s3.BucketCache
	windows     connection.Windows
	halted      chan error
	failed      chan error
	state       atomic.Pointer[readiness]
	once        atomic.Bool // the node has served
	hasBuckets  atomic.Bool // those of --buckets exist
	catchUp     catchUp
	secrets     secrets
	ofFiles     atomic.Pointer[[]*messages.Warning] // the last result of fileWarnings
	replayer    *recovery.Replayer
	links       *nodeLinks
	mirror      *mirror.Mirror
	tracer      trace.Tracer // nil: off
	closeTraces func()
	machine     address.Machine
	chosen      string                 // the advertised IP address; empty if the settings name it
	addressNote atomic.Pointer[string] // see noteAddress

	// The stages of the start, closed in this order.
	ready        chan struct{} // the node has a master
	certified    chan struct{} // it also has the certificate that clients expect
	mayOpen      chan struct{} // its cluster has no credentials; nil if clients need not wait for that
	printedReady chan struct{} // it has printed the ready line
}

func (s *serving) open(ctx context.Context) error {
	var err error
	if s.licence, err = licensing.Read(s.cfg.License); err != nil {
		return err
	}
	if err = s.awaitNetwork(ctx); err != nil {
		return err
	}
	fs, err := vfs.NewDirFS(s.cfg.DataDir)
	if err != nil {
		return err
	}
	if err = s.openSecrets(); err != nil {
		return err
	}
	if s.listener, err = net.Listen("tcp", s.cfg.HTTP); err != nil {
		return model.Errorf(model.CodeUnavailable, "listen",
			"--http %s cannot be used: %s; choose another with --http", s.cfg.HTTP, listenProblem(err))
	}
	if err := s.listenS3(); err != nil {
		return err
	}
	if err := s.checkJoin(ctx, fs); err != nil {
		return err
	}
	former, err := s.formerDisks(ctx, fs)
	if err != nil {
		return err
	}
	s.data, err = actors.OpenDataWithDisks(fs, recovery.OpenLive, rand.Reader, len(s.cfg.Join) > 0, former...)
	if err != nil {
		return err
	}
	s.prepareAuthentication()
	s.saveAddress()
	createNewDisks(ctx, s.env, s.cfg.Disks, s.data.Dir.Identity().Mounts)
	s.indexes = s.newIndexes()
	if err := s.secrets.tokens.Remember(s.cfg.DataDir, s.env.Now); err != nil {
		return err
	}
	s.warnSetAside(s.data.Dir.SetAside())
	if g := s.data.GaveUp; g != nil && !g.Removed {
		s.log.Warn("this node had to discard its log", "notice", g.Notice())
	}
	s.openAudit()
	for _, w := range s.ownWarnings() { // also in the status, but operators read the log at a start
		s.log.Warn("access control of this node", "reason", w.Text)
	}
	if err := s.openTraces(s.data.Dir.Identity().NodeID); err != nil {
		return err
	}
	return s.startNode(ctx)
}

// startNode starts the network, the actors and what depends on them.
func (s *serving) startNode(ctx context.Context) error {
	joins, err := s.openManaged(ctx)
	if err != nil {
		return err
	}
	id := s.data.Dir.Identity()
	s.registry = prometheus.NewRegistry()
	waits := runtime.NewWaits(s.registry)
	s.windows.Waits = waits
	s.node, err = live.New(live.Config{
		Node: id.NodeID, Incarnation: id.Incarnation, FS: s.data.Dir.FS, Log: s.log, RPC: s.cfg.RPC,
		Advertise: s.cfg.Advertise, HTTP: s.httpURL(cmp.Or(s.cfg.Advertise, s.cfg.RPC)),
		TLS: s.secrets.certs.Nodes(), Insecure: s.cfg.Insecure, OnHalt: func(reason error) { s.halted <- reason },
		Metrics: s.registry, Tracer: s.tracer, WrapAccepted: s.windows.Manage, NodeOf: certs.NodeOf, Joins: joins,
		Fence: s.data, Waits: waits,
	})
	if err != nil {
		return err
	}
	s.client = edge.New(edge.Config{
		Asker: s.node.Edge(), Gateway: s.node.Local(messages.GatewayPath), Disks: &s.data.Disks,
		Node: string(id.NodeID), Disk: func(id string) *actor.PID { return runtime.DiskActor(s.node, id) },
		Root:    func(n model.NodeID) *actor.PID { return s.node.Peer(n, messages.NodePath) },
		Catalog: actors.Catalog(s.node), History: s.node.Local(messages.HistoryPath),
		BodyCredit: s.memory.bodies, StepTimeout: stepTimeout, Ready: s.isReady, StatDirectly: s.data.Lookups.Stat,
		Outside: func() bool { return s.data.Dir.Identity().ClusterID == "" },
		Reads:   s.readLimits(), Location: &messages.NodeLocation{Host: host(s.cfg), Rack: s.cfg.Rack, Dc: s.cfg.DC},
		PeerGateway: func(n model.NodeID) *actor.PID { return s.node.Peer(n, messages.GatewayPath) },
		Keys:        s.secrets.keys, Waits: waits, Env: s.env,
	})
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
	s.mirror = mirror.New(env.Live{}, s.cfg.Hub, s.client, s.log, s.secrets.audit.Write)
	s.replayer = &recovery.Replayer{Cluster: s.client, FS: s.data.Dir.FS, Log: s.log}
	s.ofFiles.Store(new(s.fileWarnings()))
	s.http = httpapi.New(s.guard(httpapi.Config{
		Logger: s.log, BatchMemory: s.memory.batches, StallTimeout: s.cfg.StallTimeout, Crowded: s.client.Crowded,
		SpoolDir:       filepath.Join(s.cfg.DataDir, "tmp"),
		MaxConnections: s.maxConnections(), Links: s.links, Registry: s.registry, MasterTerm: s.node.MasterTerm,
		Tracer: s.tracer, Node: s, NodeID: string(id.NodeID), PeerBytes: s.peerBytes, ExpectPut: s.client.ExpectPut,
		Waits:      waits,
		Overloaded: s.client.Overloaded, Policies: s.policies, Mirror: s.mirror, Env: s.env,
		SpreadHubUploads: s.cfg.HubSpread, Backups: (&backups.Service{Cluster: s.client, Env: s.env}).Serve,
	}), s.client)
	s.http.Windows = &s.windows
	_, err = actors.Start(s.node, s.data, s.options())
	return err
}

func (s *serving) peerBytes() (sent uint64) {
	for _, t := range s.node.Transfers() {
		sent += t.SentBytes
	}
	return sent
}

func (s *serving) options() actors.Options {
	opt := actors.DefaultOptions()
	opt.Runner, opt.Tasks, opt.DriveLink, opt.Indexes = s.runner, s.tasks(), s.links.Drive, s.indexes.Attach
	opt.Mover = s.mover().Job
	s.limitLogMemory(&opt)
	// Raft counts its heartbeats in ticks; the interval is the operator's.
	opt.Tick = min(opt.Tick, max(10*time.Millisecond, s.cfg.MasterHeartbeatInterval/4))
	opt.HeartbeatTicks = max(1, int(s.cfg.MasterHeartbeatInterval/opt.Tick))
	// Leave time for three missed heartbeats and the delays of the ranked candidates.
	opt.ElectionTicks = max(10, 9*opt.HeartbeatTicks/2)
	opt.HeartbeatInterval, opt.Join, opt.Failover = s.cfg.HeartbeatInterval, s.cfg.Join, s.cfg.Failover
	opt.License = s.licence.Initial(s.data.Dir.Identity().ClusterID, s.env.Now(), s.log)
	opt.LicenseKeys = s.licence.Keys
	opt.RandomPort = portOf(s.cfg.RPC) == "0"
	opt.ArchiveEvery = s.cfg.JournalInterval
	// An upload must not expire while its client is allowed to pause.
	opt.UploadIdle = max(opt.UploadIdle, s.cfg.StallTimeout+2*stepTimeout)
	// Check the disk for each heartbeat and at least every second, so that a full disk is noticed before the log runs
	// out of space.
	opt.ReportEvery = min(opt.ReportEvery, s.cfg.HeartbeatInterval)
	opt.QueueBytes += s.memory.bodies + s.memory.batches // the gateway must not reject what the edge has admitted
	opt.DefaultBudget, opt.StartCall = stepTimeout, s.services.Start
	opt.Announced, opt.HeldKeys, opt.TokenFile = s.announced, s.secrets.keys.Held, s.tokenFile
	opt.Notices, opt.Traffic = s.reportedWarnings, s.http.TakeTraffic
	opt.Worker = &messages.WorkerRow{
		Address: s.node.Address(), Dc: s.cfg.DC, Rack: s.cfg.Rack, Host: host(s.cfg),
		Http: s.httpURL(s.node.Address()), Version: version.String(), Incarnation: s.data.Dir.Identity().Incarnation,
		Name: cmp.Or(s.cfg.Name, s.cfg.Host, hostname()),
	}
	if s.cfg.Host == "" {
		opt.Worker.Hostname = hostname()
	}
	s.diskOptions(&opt)
	return opt
}

// announced is called by the member and gateway actors; it must not block.
func (s *serving) announced(ok bool, reason string) {
	s.state.Store(&readiness{ok: ok, reason: reason})
	if ok && s.once.CompareAndSwap(false, true) {
		close(s.ready)
	}
}

func (s *serving) isReady() (bool, string) {
	r := s.state.Load()
	if r.ok && !s.data.Worker.Started() {
		return false, "the node is opening its disks"
	}
	return r.ok, r.reason
}

// close stops the open parts, newest first.
func (s *serving) close() error {
	var errs []error
	if s.secrets.local != nil {
		s.secrets.local.Unlock() // before another process can take the port
	}
	if s.http != nil {
		ctx, cancel := s.env.Timeout(context.Background(), shutdownTimeout)
		defer cancel()
		errs = append(errs, s.http.Shutdown(ctx))
	}
	s.cancel()
	s.runner.Stop()
	if s.listener != nil {
		_ = s.listener.Close() // closed already when HTTP was served
	}
	if s.s3 != nil {
		_ = s.s3.Close() // as above
	}
	if s.secrets.audit != nil {
		s.secrets.audit.Close() // after the tasks, which write to it
	}
	if s.node != nil {
		s.indexes.Unthrottle()
		err := s.node.Stop()
		if err == nil {
			s.closeDisks()
		}
		errs = append(errs, err)
	}
	if s.data != nil {
		_ = localnode.Remove(s.cfg.DataDir) // its token is invalid anyway
		errs = append(errs, s.indexes.Close(), s.data.Close())
	}
	if s.closeTraces != nil {
		s.closeTraces()
	}
	return errors.Join(errs...)
}
