// Package repair keeps every sealed volume in as many intact copies as it should have, on the disks where they
// belong. Its jobs make, move, check or delete copies: repair of lost and damaged copies, evacuation, drain, rebalance,
// a tier's new settings, scrub. It also keeps the jobs that move records: compaction and conversion, which
// actors/master/compaction executes, and tier moves and rewrites, whose actors supervise a mover (mover.go).
//
// The planner (Repair) reads the catalog about once a second, lets cluster/replication compare it with the disks'
// reports, creates jobs and assigns steps to them. It also grants their bandwidth, answers operators, and logs changes
// of tiers and settings. Each active job has an actor that executes its steps; Supervisor starts and stops these.
//
// None of them owns anything durable. The next plan makes up for a lost message, a restart or a change of the master.
// State that must survive is in the catalog (VolumeMember.job, JobRow).
//
// Read first: repair.go and jobs.go (the planner), job.go and steps.go (a job), sweep.go (what disks really hold).
package repair
