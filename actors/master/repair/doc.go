// Package repair keeps every sealed volume in as many intact copies as it should have, on the disks where they belong.
// A volume is an append-only file of records. Its row in the catalog lists its members: one entry for each copy or, in
// an erasure-coded volume, for each fragment. A member is verified once its copy is known to equal the sealed volume.
//
// The log gives each new copy a number, its replica generation, which tells it from earlier copies on the same disk.
// The generation of a volume is another number, which grows when the volume is reopened. A disk is reached if it has
// recently reported to this master and is not missing.
//
// The package has three parts, which all run on the master:
//
//   - The planner (Repair) compares the catalog with the disks' reports about once a second, using the rules in
//     cluster/replication. It creates jobs, assigns steps to them, grants their bandwidth and answers operators. It
//     also sweeps each disk, which means that it compares the files on the disk with the catalog.
//   - Each active job has an actor (job) that executes its steps and logs its progress. One more such actor, named
//     settle, executes the steps that belong to no job.
//   - Supervisor is a part of the master actor, and starts and stops the actors of the jobs.
//
// Repair, evacuation, drain, rebalance and adaptation (to a tier's settings) move whole copies, and a scrub reads them.
// Compaction and conversion are jobs here, but actors/master/compaction does their work. The job of a tier move or a
// rewrite supervises a mover (mover.go).
//
// # States
//
// The planner makes no plan until the catalog has the epoch of this master. Then it works in rounds; see Repair.
//
// A job's state is in its row: running or paused, and finally done, cancelled or failed. Its actor exists while it is
// running or paused. If the actor keeps crashing, the job fails, and work that the planner starts automatically gets a
// new job a minute later.
//
// A copy moves in separate steps: add a member, settle it (the disk fetches the bytes, and the member becomes
// verified), check that a remaining copy is readable unless one was just written, and remove the old member.
//
// # Messages
//
// The planner:
//
//   - sends ScoreDisks to placement and Lookup to the catalog in each round, and DescribeLog to the log if the request
//     of an operator depends on the voters;
//   - sends RunJobs to Supervisor after each plan. Supervisor passes one JobWork to each job, or replies JobCrashed;
//   - receives StepReport from the jobs, and CopyDamaged from disks through the coordinator;
//   - sends ReportVolumes to disks for the sweep, and ScanVolume to find records that a recovered catalog lacks;
//   - answers AskBandwidth from disks, the compactor and movers with BandwidthGranted;
//   - receives ConversionReport and FileUnread from the compactor, and NetworkStatus and DescribeReplicationReply from
//     the coordinator, to show them to operators;
//   - answers the requests of operators, such as DrainWorker, ChangeJob and ChangeTier (requests.go has the list).
//
// A job sends SettleVolume, VerifyCopy and ScrubCopies to disks, and receives their replies. The planner and the jobs
// both send DropCopy to disks, and change the catalog by sending Commit to the coordinator.
//
// # Invariants
//
//   - The catalog changes first. A disk is told to fill a copy only after its member was added, and to delete one only
//     when no row lists it. After a recovery, a listed fragment may be quarantined (giveUpTail).
//   - A copy that may hold records unknown to the catalog is not trimmed or deleted on the catalog's word alone.
//   - Every order to a disk carries the epoch, so that disks reject the orders of a superseded master.
//   - Every step can be repeated. Commands name the generations or members that they expect, so the catalog rejects
//     those that another change has overtaken.
//
// # Restart
//
// No actor here stores anything. Jobs, their progress and the job that added each member are in the catalog. A
// restarted job continues from the next JobWork, which lists all its steps in progress. A restarted planner, or that of
// a new master, reads all volume rows, sweeps all disks, and plans the unfinished steps again. It loses the pauses of
// failed copies, the list of copies that were just read, the bandwidth accounts, and the requests that were waiting.
//
// Start with repair.go and jobs.go (the planner), then read job.go and steps.go (a job), and sweep.go.
package repair
