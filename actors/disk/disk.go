package disk

import (
	"cmp"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/datadir"
	"tiercel/store/vfs"
	"tiercel/store/volume"
)

// Config configures the actor of one disk.
type Config struct {
	Volumes         *volume.Store
	ID              string // that of the node for the data directory
	Path            string
	MetadataOnly    bool    // a data directory that takes no volumes
	Inherited       bool    // it has had another id, so its copies may have records that the catalog never knew
	Attachment      uint64  // differs each time that the disk is opened
	Budget          *Budget // shared by all disks of the node; nil: the disk has its own
	Device          runtime.Device
	FS              vfs.FS // of Device
	CoordinatorPath string // on the master's node
	RepairPath      string // on the master's node; grants bandwidth to jobs
	WorkerPath      string // receives every capacity report
	DiskType        string
	MaxVolumeBytes  uint64
	// ReserveBytes of the disk are kept free of new content, so that the log, snapshots, seals and deletes still
	// succeed when users have filled the disk.
	ReserveBytes uint64
	// KeepBallast is that of the data directory. It is needed if that has a reserve.
	KeepBallast func(size int64) int64
	// CapacityBytes caps what is reported as total; 0: the file system's size.
	CapacityBytes uint64
	// FileSystem identifies the file system under the disk among all machines, so
	// that disks that share one are known. Empty: not known.
	FileSystem  string
	ReportEvery time.Duration
	// HeartbeatInterval sets how soon an idle disk must notice a fault; 0: ReportEvery.
	HeartbeatInterval time.Duration
	// DiskBusy returns the disk's total busy time according to the operating system. It may block. If it is nil or
	// returns false, the write time of the volumes is used instead.
	DiskBusy func() (time.Duration, bool)
	// AppendTimeout is how long a primary waits for a follower's acknowledgement.
	AppendTimeout time.Duration
	// TokenFile, if not nil, returns the digest of the node's token file.
	TokenFile func() uint64
	// Notices, if not nil, returns messages about this node for operators. It must not block.
	Notices func() []*messages.Warning
	// Epoch is the highest epoch accepted so far. RaiseEpoch makes a higher one durable.
	Epoch      model.Epoch
	RaiseEpoch func(model.Epoch) error
	// RaiseNodeEpoch makes an epoch durable in the data directory, for a content disk that cannot store it. Epoch must
	// be at least the highest one stored there.
	RaiseNodeEpoch func(model.Epoch) error
	// NodeEpoch returns the durable epoch of the data directory, which content disks raise, too. It is required only
	// for the data directory.
	NodeEpoch func() model.Epoch
	// Marks, if not nil, returns the log mark and the commit mark of the node, of which the disk keeps copies. It must
	// not block.
	Marks func() (datadir.LogMark, datadir.CommitMark)
}

// Disk is the actor.
type Disk struct {
	reserve reserve
	claim   claim
	rounds  rounds
	probes  probes
	logMark logMarkCopy
	routine routine

	cfg                  Config
	open                 map[uint64]*openVolume
	peers                map[string]*peer // running pipelines, by disk
	opening              map[uint64]*opening
	capacity             *messages.CapacityReport
	copiedBytes          uint64      // by jobs, since the capacity was last read
	epoch                model.Epoch // highest accepted epoch; durable
	raising              bool        // a higher one is being made durable
	lastRaise            *raiseAttempt
	orders               []order     // orders that wait for the higher epoch
	master               *actor.PID  // coordinator of the newest epoch; nil before its first order
	masterEpoch          model.Epoch // of master; it may not be durable yet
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
	health               diskHealth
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
func New(cfg Config) *Disk {
	cfg.Budget = cmp.Or(cfg.Budget, new(Budget))
	cfg.HeartbeatInterval = max(cfg.HeartbeatInterval, cfg.ReportEvery)
	return &Disk{
		cfg: cfg, open: make(map[uint64]*openVolume), opening: make(map[uint64]*opening), epoch: cfg.Epoch,
		settling: make(map[uint64]*settling), verifying: make(map[uint64]*check), peers: make(map[string]*peer),
		records: make(map[uint64]*recordCopy), fragments: make(map[uint64]*fragmentRequest),
		silentAt: make(map[string]time.Time), masterEpoch: cfg.Epoch,
		incoming: turns{node: &cfg.Budget.incoming}, verifies: turns{node: &cfg.Budget.verifies},
	}
}

// isDataDir reports whether the disk also holds the log and the catalog.
func (d *Disk) isDataDir() bool { return messages.NodeOf(d.cfg.ID) == d.cfg.ID }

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
	number    uint64 // in Disk.fences
	to        *actor.PID
	req       *messages.FenceVolume
	watermark uint64
	digest    []byte
	err       error
}

// Receive handles one message; each case is one line.
func (d *Disk) Receive(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case *actor.Started, reportDue:
		d.onRoundDue(ctx)
	case *messages.ReportVolumes, *messages.OpenVolume, *messages.FenceVolume, *messages.SettleVolume,
		*messages.DropCopy, *messages.VerifyCopy, *messages.ScrubCopies, *messages.CopyRecord:
		d.onOrder(ctx, order{from: ctx.Sender(), m: m.(messages.Headed)})
	case *raised:
		d.onRaised(ctx, m)
	case *volumeOpened:
		d.onOpened(ctx, m)
	case *volumeFenced:
		d.onFenced(ctx, m)
	case *messages.VolumeFilled:
		d.onVolumeFilled(ctx, m)
	case *messages.VolumeStopped:
		d.onVolumeStopped(ctx, m)
	case *actor.Terminated:
		d.onTerminated(ctx, m)
	case pipelinesDue:
		d.reconcilePipelines(ctx)
	case *messages.ReadExtent:
		d.onReadExtent(ctx, m)
	case *messages.ReadExtentReply:
		d.onRecordRead(ctx, m)
	case *messages.AppendRecordsReply:
		d.onRecordAppended(ctx, m)
	case *messages.Progress:
		d.onProgress(ctx, m)
	case fragmentDue:
		d.onFragmentDue(ctx, m)
	case *rebuilt:
		d.onRebuilt(ctx, m)
	case recordDue:
		d.onRecordDue(ctx, m)
	case *messages.ReadVolume:
		d.onReadVolume(ctx, m)
	case *messages.ScanVolume:
		d.onScanVolume(ctx, m)
	case *readDone:
		d.onReadDone(ctx, m)
	case *messages.ReadVolumeReply:
		d.onPiece(ctx, m)
	case *settled:
		d.onSettled(ctx, m)
	case settleDue:
		d.onSettleDue(ctx, m)
	case *messages.BandwidthGranted:
		d.onGranted(ctx, m)
	case *dropped:
		d.onDropped(ctx, m)
	case *givenUp:
		d.noteDisk(ctx, 0, m.err)
	case *messages.SettingsChanged:
		d.settings = m.Settings
	case *fromDisk:
		d.onFromDisk(ctx, m)
	case diskDue:
		d.onDiskDue(ctx)
	default:
		d.onCheck(ctx, msg)
	}
	d.account(msg)
}

// account updates the disk's part of the node's budget after a message.
func (d *Disk) account(msg any) {
	d.claim.update(d.cfg.Budget, msg, [resources]int64{
		usedSettles: int64(len(d.settling)), usedVerifies: int64(len(d.verifying)),
		usedRecordBytes: int64(d.recordBytes),
	})
}

// onCheck handles the messages of measuring, probing, scrubbing and verifying.
func (d *Disk) onCheck(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case *capacityRead:
		d.onCapacityRead(ctx, m)
	case filesRestored:
		d.rounds.restoring = false
	case probeDue:
		d.onProbeDue(ctx)
	case *readProbed:
		d.onReadProbed(ctx, m)
	case *logMarkCopied:
		d.onLogMarkCopied(m)
	case *writeProbed:
		d.onWriteProbed(ctx, m)
	case cursorSaved:
		d.routine.saving = false
	case *messages.CheckCopy:
		d.onCheckCopy(ctx, m)
	case *checkOpened:
		d.onCheckOpened(ctx, m)
	case scrubGrant:
		d.onScrubGrantSilent(ctx, m)
	case checkDueNow:
		d.step(ctx, m.check)
	case *checkStepped:
		d.onCheckStepped(ctx, m)
	case *checkEnded:
		d.onCheckEnded(ctx, m)
	}
}

// reportVolumes replies with the states of the local copies: those that m names, or else one page of all after m.After.
func (d *Disk) reportVolumes(ctx *runtime.Context, to *actor.PID, m *messages.ReportVolumes) {
	reply := &messages.ReportVolumesReply{
		Header: messages.ReplyHeader(m.Header), Disk: d.cfg.ID,
		Incarnation: ctx.Runtime().Incarnation(), Capacity: d.capacity,
	}
	wanted := make(map[uint64]bool, len(m.Volumes))
	for _, id := range m.Volumes {
		wanted[id] = true
	}
	for _, s := range d.cfg.Volumes.Summary().States {
		id := uint64(s.ID)
		if (len(m.Volumes) > 0 && !wanted[id]) || (len(m.Volumes) == 0 && id <= m.After) {
			continue
		}
		if len(m.Volumes) == 0 && len(reply.Volumes) == reportPage.Get(ctx) {
			reply.More = true
			break
		}
		reply.Volumes = append(reply.Volumes, d.report(&s))
	}
	ctx.SendBulk(to, reply)
}

func (d *Disk) report(s *volume.State) *messages.VolumeReport {
	r := &messages.VolumeReport{
		Volume: uint64(s.ID), Tier: uint32(s.Tier), Generation: s.Generation, ReplicaGen: s.ReplicaGen,
		End: s.End, Watermark: s.Watermark, Fenced: s.Fenced, Sealed: s.Sealed, Damage: s.Damage,
		Erasure: uint32(s.Fragment.Scheme), Fragment: uint32(s.Fragment.Index),
	}
	if o := d.open[r.Volume]; o != nil && o.generation == s.Generation {
		// A copy without a Volume actor of its generation, as after a restart, is reported as neither writable nor
		// stopped.
		r.Writable = o.writable && !s.Fenced
		r.Stopped = !o.writable
		r.Full = o.full
		r.Suspect = o.suspect
		for _, disk := range o.followers {
			l := d.lagOf(disk, stream{r.Volume, o.generation})
			r.Followers = append(r.Followers, &messages.FollowerLag{
				Disk: disk, LagBytes: l.bytes, LagMs: l.age.Milliseconds(),
			})
		}
	}
	return r
}

// fenceVolume blocks further appends of this generation, and replies with the copy's watermark and digest.
func (d *Disk) fenceVolume(ctx *runtime.Context, to *actor.PID, m *messages.FenceVolume) {
	// The Volume actor fails its appends now. onFenced stops it after the disk step.
	if o := d.open[m.Volume]; o != nil && o.generation == m.Generation {
		o.writable = false
		ctx.Send(o.pid, m)
	}
	if err := d.hangError(); err != nil { // the master then seals at the last commit, and can copy the volume
		d.refuse(ctx, order{to, m}, err)
		return
	}
	volumes := d.cfg.Volumes
	number := d.fences.begin(ctx.Now(), to, m.Header.GetRequest())
	d.watchDisk(ctx)
	d.changeCopy(ctx, m.Volume, func() any { // the digest of a large volume may take long on a healthy disk
		id := model.VolumeID(m.Volume)
		watermark, err := volumes.Fence(id)
		f := &volumeFenced{number: number, to: to, req: m, watermark: watermark, err: err}
		// A copy that is still being received has no digest yet.
		if state, _ := volumes.State(id); err == nil && !state.Partial {
			// This seals only the local copy, at its own length. The master chooses the length of the volume from all
			// replies.
			f.digest, f.err = volumes.Seal(id, watermark)
		}
		return f
	})
}

func (d *Disk) onFenced(ctx *runtime.Context, m *volumeFenced) {
	d.fences.end(m.number)
	if o := d.open[m.req.Volume]; o != nil && o.generation == m.req.Generation {
		d.closeVolume(ctx, m.req.Volume)
	}
	d.noteDisk(ctx, m.req.Volume, m.err)
	state, _ := d.cfg.Volumes.State(model.VolumeID(m.req.Volume))
	ctx.Send(m.to, &messages.FenceVolumeReply{
		Header: messages.ReplyHeader(m.req.Header), Volume: m.req.Volume, Generation: m.req.Generation,
		Disk: d.cfg.ID, ReplicaGen: state.ReplicaGen,
		Watermark: m.watermark, Digest: m.digest, Error: messages.FromError(m.err),
	})
}

func (d *Disk) onVolumeStopped(ctx *runtime.Context, m *messages.VolumeStopped) {
	if o := d.open[m.Volume]; o != nil && o.generation == m.Generation {
		o.writable = false
		o.suspect = m.Suspect
		switch {
		// Only a stop that this disk has caused counts against its health. A lost follower or a fence does not.
		case o.shared.diskHangs.Load():
			d.diskHangs(ctx)
		case o.shared.diskFailed.Load():
			d.noteError(ctx, volumeErrors, m.Volume, m.Cause)
		}
	}
	d.reconcilePipelines(ctx)
	// Not a warning: another volume takes its place, and any underlying failure is logged separately.
	ctx.Log().Info("a volume stopped taking appends", "volume", m.Volume, "cause", m.Cause)
	ctx.Send(d.master, m)
}
