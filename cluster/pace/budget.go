package pace

import (
	"maps"
	"time"
)

// MaxWait limits how far ahead a Budget promises bytes.
const MaxWait = 30 * time.Second

// Rates are the limits of all jobs together, of one job and of each node, in bytes per second. 0 means no limit.
type Rates struct{ Cluster, Job, Node uint64 }

// Budget is the bandwidth that all jobs of a cluster share. The zero value is ready for use.
type Budget struct {
	cluster Bucket
	jobs    map[uint64]Bucket
	nodes   map[string]Bucket
}

// Take charges bytes to the cluster and to a job, and charges each node what it receives. It returns how long the job
// must wait before it moves them. If that exceeds MaxWait, it charges nothing and returns false.
//
// At a node the job waits only for earlier grants, so that a record of any size can move.
func (b *Budget) Take(
	now time.Time, rates Rates, job, bytes uint64, received map[string]uint64,
) (wait time.Duration, ok bool) {
	if b.jobs == nil {
		b.jobs = make(map[uint64]Bucket)
		b.nodes = make(map[string]Bucket)
	}
	b.cluster.SetRate(now, rates.Cluster)
	// The charges go to copies of the buckets, which are stored only if the wait is acceptable.
	cluster := b.cluster
	own := b.jobs[job]
	own.SetRate(now, rates.Job)
	if bytes > 0 {
		wait = max(cluster.Take(now, bytes), own.Take(now, bytes))
	}
	nodes := make(map[string]Bucket, len(received))
	for node, n := range received { // a maximum: the order does not matter
		bucket := b.nodes[node]
		bucket.SetRate(now, rates.Node)
		// Taking 0 bytes returns the wait for earlier grants. The n bytes delay only later ones.
		wait = max(wait, bucket.Take(now, 0))
		bucket.Take(now, n)
		nodes[node] = bucket
	}
	if wait > MaxWait {
		return wait, false
	}
	b.cluster = cluster
	b.jobs[job] = own
	maps.Copy(b.nodes, nodes)
	return wait, true
}

// Forget drops the accounts of the jobs that have ended.
func (b *Budget) Forget(ended func(job uint64) bool) {
	maps.DeleteFunc(b.jobs, func(job uint64, _ Bucket) bool { return ended(job) })
}
