package worker

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/datadir"
	"tiercel/store/volume"
)

// Config configures the worker.
type Config struct {
	Volumes         *volume.Store
	Path            string // of this actor, on every node
	CoordinatorPath string // on the master's node
	RepairPath      string // on the master's node; grants bandwidth to jobs
	MemberPath      string // receives every capacity report
	DiskType        string
	MaxVolumeBytes  uint64
	// ReserveBytes of the disk are kept free of new content, so that the log, snapshots, seals and deletes still
	// succeed when users have filled the disk.
	ReserveBytes uint64
	// KeepBallast is that of the data directory. It is needed if there is a reserve.
	KeepBallast func(size int64) int64
	// CapacityBytes caps what is reported as total; 0: the file system's size.
	CapacityBytes uint64
	// FileSystem identifies the file system under the data directory among all machines, so
	// that workers that share one are known. Empty: not known.
	FileSystem  string
	ReportEvery time.Duration
	// DiskBusy returns the disk's total busy time according to the operating system. It may block. If it is nil or
	// returns false, the write time of the volumes is used instead.
	DiskBusy func() (time.Duration, bool)
	// AppendTimeout is how long a primary waits for a follower's acknowledgement.
	AppendTimeout time.Duration
	// TokenFile, if not nil, returns the digest of the node's token file.
	TokenFile func() uint64
	// Notices, if not nil, returns messages about this node for operators. It must not block.
	Notices func() []*messages.Warning
	// Epoch is the highest epoch accepted so far. UpdateNode makes a higher one durable.
	Epoch      model.Epoch
	UpdateNode func(func(*datadir.NodeFile)) error
}

// Worker is the actor.
type Worker struct {
	reserve reserve

	cfg                  Config
	open                 map[uint64]*openVolume
	peers                map[string]*peer // running pipelines, by node
	opening              map[uint64]*opening
	capacity             *messages.CapacityReport
	copiedBytes          uint64      // by jobs, since the capacity was last read
	epoch                model.Epoch // highest accepted epoch; durable
	raising              bool        // a higher one is being made durable
	orders               []order     // orders that wait for the higher epoch
	master               *actor.PID  // coordinator of the newest epoch; nil before its first order
	load                 load
	inbound, outbound    rate // of the host
	settling             map[uint64]*settling
	settings             *messages.Settings // nil until received, which means no limits
	incoming             turns              // rate limit for settling
	verifying            map[uint64]*check
	verifies             turns                       // rate limit for verifying
	records              map[uint64]*recordCopy      // by the number of their read and append
	recordBytes          uint64                      // of their content
	fragments            map[uint64]*fragmentRequest // by their number
	silentAt             map[string]time.Time        // when holders of fragments last failed to answer
	scrub                scrub
	disk                 diskHealth
	syncs                syncs
	syncMicros           uint64  // of the newest regular report
	atWork               waiting // pending disk operations
	reads                waiting // pending reads for other actors
	fences               waiting // pending FenceVolume orders
	readEnded, readTried time.Time
	diskTimerSet         bool // a diskDue timer is set
}

type openVolume struct {
	generation uint64
	pid        *actor.PID
	followers  []string // on the primary only
	writable   bool
	full       bool
	suspect    string
	shared     *shared
}

// New makes the actor.
func New(cfg Config) *Worker {
	return &Worker{
		cfg: cfg, open: make(map[uint64]*openVolume), opening: make(map[uint64]*opening), epoch: cfg.Epoch,
		settling: make(map[uint64]*settling), verifying: make(map[uint64]*check), peers: make(map[string]*peer),
		records: make(map[uint64]*recordCopy), fragments: make(map[uint64]*fragmentRequest),
		silentAt: make(map[string]time.Time),
	}
}

// opening is an OpenVolume order in progress.
type opening struct {
	to  *actor.PID
	req *messages.OpenVolume
}

type volumeOpened struct {
	*opening
	writer *volume.Writer
	err    error
}

type volumeFenced struct {
	number    uint64 // in Worker.fences
	to        *actor.PID
	req       *messages.FenceVolume
	watermark uint64
	digest    []byte
	err       error
}

// Receive handles one message; each case is one line.
func (w *Worker) Receive(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case *actor.Started, reportDue:
		w.readCapacity(ctx, false)
	case *capacityRead:
		w.onCapacityRead(ctx, m)
	case *messages.ReportVolumes, *messages.OpenVolume, *messages.FenceVolume, *messages.SettleVolume,
		*messages.DropCopy, *messages.VerifyCopy, *messages.ScrubCopies, *messages.CopyRecord:
		w.onOrder(ctx, order{from: ctx.Sender(), m: m.(messages.Headed)})
	case *raised:
		w.onRaised(ctx, m)
	case *volumeOpened:
		w.onOpened(ctx, m)
	case *volumeFenced:
		w.onFenced(ctx, m)
	case *messages.VolumeFilled:
		w.onVolumeFilled(ctx, m)
	case *messages.VolumeStopped:
		w.onVolumeStopped(ctx, m)
	case *actor.Terminated:
		w.onTerminated(ctx, m)
	case pipelinesDue:
		w.reconcilePipelines(ctx)
	case *messages.ReadExtent:
		w.onReadExtent(ctx, m)
	case *messages.ReadExtentReply:
		w.onRecordRead(ctx, m)
	case *messages.AppendRecordsReply:
		w.onRecordAppended(ctx, m)
	case *messages.Progress:
		w.onProgress(ctx, m)
	case fragmentDue:
		w.onFragmentDue(ctx, m)
	case *rebuilt:
		w.onRebuilt(ctx, m)
	case recordDue:
		w.onRecordDue(ctx, m)
	case *messages.ReadVolume:
		w.onReadVolume(ctx, m)
	case *messages.ScanVolume:
		w.onScanVolume(ctx, m)
	case *readDone:
		w.onReadDone(ctx, m)
	case *messages.ReadVolumeReply:
		w.onPiece(ctx, m)
	case *settled:
		w.onSettled(ctx, m)
	case settleDue:
		w.onSettleDue(ctx, m)
	case *messages.BandwidthGranted:
		w.onGranted(ctx, m)
	case *dropped:
		w.onDropped(ctx, m)
	case *givenUp:
		w.noteDisk(ctx, 0, m.err)
	case *messages.SettingsChanged:
		w.settings = m.Settings
	case *fromDisk:
		w.onFromDisk(ctx, m)
	case *syncProbed:
		w.onSyncProbed(ctx, m)
	case diskDue:
		w.onDiskDue(ctx)
	default:
		w.onCheck(ctx, msg)
	}
}

// onCheck handles the messages of scrubbing and verifying.
func (w *Worker) onCheck(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case *messages.CheckCopy:
		w.onCheckCopy(ctx, m)
	case *checkOpened:
		w.onCheckOpened(ctx, m)
	case scrubGrant:
		w.onScrubGrantSilent(ctx, m)
	case checkDueNow:
		w.step(ctx, m.check)
	case *checkStepped:
		w.onCheckStepped(ctx, m)
	case *checkEnded:
		w.onCheckEnded(ctx, m)
	}
}

// reportVolumes replies with one page of the states of the local copies.
func (w *Worker) reportVolumes(ctx *runtime.Context, to *actor.PID, m *messages.ReportVolumes) {
	reply := &messages.ReportVolumesReply{
		Header: messages.ReplyHeader(m.Header), Node: string(ctx.Runtime().Node()),
		Incarnation: ctx.Runtime().Incarnation(), Capacity: w.capacity,
	}
	wanted := make(map[uint64]bool, len(m.Volumes))
	for _, id := range m.Volumes {
		wanted[id] = true
	}
	for _, s := range w.cfg.Volumes.States() {
		id := uint64(s.ID)
		if len(m.Volumes) > 0 && !wanted[id] || len(m.Volumes) == 0 && id <= m.After {
			continue
		}
		if len(m.Volumes) == 0 && len(reply.Volumes) == reportPage.Get(ctx) {
			reply.More = true
			break
		}
		reply.Volumes = append(reply.Volumes, w.report(&s))
	}
	ctx.SendBulk(to, reply)
}

func (w *Worker) report(s *volume.State) *messages.VolumeReport {
	r := &messages.VolumeReport{
		Volume: uint64(s.ID), Tier: uint32(s.Tier), Generation: s.Generation, ReplicaGen: s.ReplicaGen,
		End: s.End, Watermark: s.Watermark, Fenced: s.Fenced, Sealed: s.Sealed, Damage: s.Damage,
		Erasure: uint32(s.Fragment.Scheme), Fragment: uint32(s.Fragment.Index),
	}
	if o := w.open[r.Volume]; o != nil && o.generation == s.Generation {
		r.Writable, r.Stopped, r.Full, r.Suspect = o.writable && !s.Fenced, !o.writable, o.full, o.suspect
		for _, node := range o.followers {
			l := w.lagOf(node, stream{r.Volume, o.generation})
			r.Followers = append(r.Followers, &messages.FollowerLag{
				Node: node, LagBytes: l.bytes, LagMs: l.age.Milliseconds(),
			})
		}
	}
	return r
}

// fenceVolume blocks further appends of this generation, and replies with the copy's watermark and digest.
func (w *Worker) fenceVolume(ctx *runtime.Context, to *actor.PID, m *messages.FenceVolume) {
	if o := w.open[m.Volume]; o != nil && o.generation == m.Generation {
		o.writable = false
		ctx.Send(o.pid, m)
	}
	volumes, number := w.cfg.Volumes, w.fences.begin(ctx.Now(), to, m.Header.GetRequest())
	w.watchDisk(ctx)
	ctx.Offload(func() any { // the digest of a large volume may take long on a healthy disk
		id := model.VolumeID(m.Volume)
		watermark, err := volumes.Fence(id)
		f := &volumeFenced{number: number, to: to, req: m, watermark: watermark, err: err}
		// A copy that is still being received has no digest yet.
		if state, _ := volumes.State(id); err == nil && !state.Partial {
			f.digest, f.err = volumes.Seal(id, watermark)
		}
		return f
	})
}

func (w *Worker) onFenced(ctx *runtime.Context, m *volumeFenced) {
	w.fences.end(m.number)
	if o := w.open[m.req.Volume]; o != nil && o.generation == m.req.Generation {
		w.closeVolume(ctx, m.req.Volume)
	}
	w.noteDisk(ctx, m.req.Volume, m.err)
	state, _ := w.cfg.Volumes.State(model.VolumeID(m.req.Volume))
	ctx.Send(m.to, &messages.FenceVolumeReply{
		Header: messages.ReplyHeader(m.req.Header), Volume: m.req.Volume, Generation: m.req.Generation,
		Node: string(ctx.Runtime().Node()), ReplicaGen: state.ReplicaGen,
		Watermark: m.watermark, Digest: m.digest, Error: messages.FromError(m.err),
	})
}

func (w *Worker) onVolumeStopped(ctx *runtime.Context, m *messages.VolumeStopped) {
	if o := w.open[m.Volume]; o != nil && o.generation == m.Generation {
		o.writable, o.suspect = false, m.Suspect
		switch {
		case o.shared.diskHangs.Load():
			w.diskHangs(ctx)
		case o.shared.diskFailed.Load():
			w.diskFailed(ctx, m.Volume, m.Cause)
		}
	}
	w.reconcilePipelines(ctx)
	// Not a warning: another volume takes its place, and any underlying failure is logged separately.
	ctx.Log().Info("a volume stopped taking appends", "volume", m.Volume, "cause", m.Cause)
	ctx.Send(w.master, m)
}
