package replication

import (
	"cmp"

	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	"tiercel/messages"
)

// Disk is a disk that may hold copies. Its State is the worse of the disk's state and the worker's.
type Disk struct {
	placement.Disk
	// ChangedAt is the log index of the newest change of its state or its worker's; 0: none.
	ChangedAt uint64
	// DiskFailed is true if the log has it as failed. Its copies are then only a last resort.
	DiskFailed bool
	// Missing is true if the disk is missing, replaced or removed, unless its worker is decommissioned or has left.
	Missing bool
	// DrainedAlone is true if a drain names this disk, and not only its worker.
	DrainedAlone bool
	// Outdated is true if the free space was reported before the newest change of the disk's copies. A rebalance
	// waits for a newer report. Otherwise it would move too much, and then back again.
	Outdated bool
	// Unswept is true until this master has compared its copies with the catalog.
	Unswept bool
	// Unlisted has the volumes of which the last sweep found a copy on it that is no member.
	Unlisted map[uint64]bool
	// Adopting has those of them for which that sweep has proposed the adoption of the copy.
	Adopting map[uint64]bool
	// Spare is how many more bytes it takes from moves that free nothing; see placement.Spare.
	Spare int64
	// ClientBytes is the free space that jobs such as a rebalance must leave to clients: all beyond placement.JobRoom.
	ClientBytes int64
}

// DiskOf describes a disk by a row of messages.DisksOf, the state of its worker, and its view, which may be nil.
func DiskOf(row *messages.WorkerRow, worker messages.WorkerState, v *messages.DiskView, c *messages.ClusterRow) Disk {
	// Such a row describes exactly one disk.
	own := row.Disks[0]
	fullShare := c.GetSettings().GetFullUsedShare()
	d := Disk{
		Disk: placement.DiskOf(own.Id, row, v, c), ChangedAt: own.ChangedAt, DrainedAlone: own.Draining,
		DiskFailed: own.State == messages.DiskState_DISK_FAILED, Spare: placement.Spare(v.GetReport(), fullShare),
		// The states are ordered, so replaced and removed disks are missing, too. If the whole worker is gone, the job
		// is about the worker and not about this disk; see goneReason.
		Missing: own.State >= messages.DiskState_DISK_MISSING && worker < messages.WorkerState_DECOMMISSIONED,
	}
	if r := v.GetReport(); r != nil {
		d.ClientBytes = int64(r.FreeBytes) - placement.JobRoom(r, fullShare)
	}
	if t := row.Transitions; len(t) > 0 {
		d.ChangedAt = max(d.ChangedAt, t[len(t)-1].Index)
	}
	if d.DiskFailed {
		d.Failing = cmp.Or(d.Failing, "it has failed")
	}
	return d
}

// Copy names one member of one volume.
type Copy struct {
	Volume uint64
	Disk   string
}

// Input is what a plan is made from.
type Input struct {
	// Rows has the volumes in all states. It may leave out stable ones: StableByTier then counts them by tier, and
	// StableOn returns those with a copy on a disk.
	Rows         []*messages.VolumeRow
	StableByTier [3]int
	StableOn     func(disk string) []*messages.VolumeRow

	Disks             []Disk // all disks in the catalog
	Pins              []*messages.BackupPin
	Tiers             []*messages.TierRow
	ReplicationFactor int
	Ranking           placement.Ranking  // from the placement actor
	Jobs              []*messages.JobRow // all active jobs, and those that ended lately
	Brake             bool               // mass repair is held
	BrakeReason       string
	Settings          *messages.Settings // may be nil
	SingleHost        bool               // as in the cluster row
	// Settling has the copies that disks are making or checking now. Failed has those that failed lately, with the
	// reason; this plan does not try them again.
	Settling map[Copy]bool
	Failed   map[Copy]string
	// Tried has the copies whose last attempt failed, including those that may be tried again.
	Tried map[Copy]bool
	// JustVerified has the copies that were read or written completely a moment ago and are equal to the sealed volume.
	JustVerified map[Copy]bool
	// PerDisk limits the concurrent copies to one disk, and Total those to all disks; 0 means no limit.
	PerDisk, Total int

	dryRun bool // set by DryRun
}

// cluster returns the fields of the cluster row that decide about failure domains.
func (in *Input) cluster() *messages.ClusterRow {
	return &messages.ClusterRow{Settings: in.Settings, SingleHost: in.SingleHost}
}

// Kind says what a Step does.
type Kind uint8

// The kinds of Step.
const (
	AddReplica    Kind = iota + 1 // log ChangeMembers with Disk added
	Settle                        // order the disk to make its copy equal to the volume's row, then log VerifyMember
	RemoveReplica                 // log ChangeMembers with Disk removed
	Check                         // order the disk to read its verified copy, because another one is to be given up
)

var kindNames = map[Kind]string{
	AddReplica: "add member", Settle: "settle", RemoveReplica: "remove member", Check: "check",
}

// String returns the kind for logs.
func (k Kind) String() string { return cmp.Or(kindNames[k], "unknown") }

// JobKey names a job by what it does. The zero key means that no job is needed.
type JobKey struct {
	Kind    messages.JobKind
	Subject string // a worker or a disk, or "" for the whole cluster
	OneDisk bool   // Subject is a disk
	Tier    uint32 // ADAPT only
}

// Step is one action to take now. Steps of one plan concern different copies, so they can be applied in any order.
type Step struct {
	Kind               Kind
	Volume, Generation uint64
	Disk               string // the member that is added, settled, checked or removed
	Fragment           uint32 // of that member, in a coded volume
	Tier               model.Tier
	Job                JobKey
	JobID              uint64 // id of Job, 0 for the zero key
	Bytes              uint64 // length of the copy
	Replace            bool   // Settle: the copy on disk is damaged and must be replaced
	Why                string
	From               string // a member to copy from, for people; empty if a fragment is rebuilt
}

// JobView is a job that has work left.
type JobView struct {
	Key            JobKey
	ID             uint64 // 0 if the job must be created first; its steps follow when it runs
	Cause          string
	RemainingItems uint64 // volumes
	RemainingBytes uint64 // still to be copied
	Blockers       []string
	Quarantined    []*messages.JobQuarantine // the caller fills in since_unix_ms
}

// TierDebt is what a tier lacks. Missing copies count even if there are not enough disks to hold them.
type TierDebt struct {
	Open, Sealed, Retiring int    // volumes
	Degraded               int    // volumes with fewer good copies than wanted
	DebtBytes              uint64 // of the missing copies
	Stranded               int    // volumes, see Availability
	Lost                   int    // volumes, see Availability
	Narrow                 int    // complete volumes that would survive more on other disks
	NarrowReason           string // what is missing, if some of those cannot move
}

// Move is a copy that a dry run would make.
type Move struct {
	Volume   uint64
	Tier     model.Tier
	Bytes    uint64
	From, To string
	Job      JobKey
	Why      string
}

// Output is a plan.
type Output struct {
	Steps []Step    // in order of urgency: settle, remove, add, check
	Jobs  []JobView // by kind, subject and tier
	Done  []uint64  // ids of active jobs of this package that have nothing left
	Tiers [3]TierDebt
}
