// Package repair keeps every sealed volume in as many intact copies as it should have, on the workers where they
// belong. It starts and leads all jobs that make, move, check or delete copies: repair of lost and damaged copies,
// evacuation, drain, rebalance, a tier's new settings, scrub. It also grants the bandwidth of all jobs, answers
// operators about them, and logs changes of tiers and settings, because those begin jobs.
//
// It owns nothing durable. About once a second it reads the catalog, lets cluster/replication compare that with the
// workers' reports, and executes the resulting steps. The next plan makes up for a lost message or a change of the
// master. State that must survive is in the catalog (VolumeMember.job, JobRow).
//
// Read first: repair.go, then steps.go (copies), jobs.go (progress), sweep.go (what workers really hold).
package repair
