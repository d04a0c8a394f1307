package runtime

import (
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"tiercel/cluster/pace"
)

// Meters are the metrics that actors record. Actors cannot read them, so they have no effect on a simulation.
type Meters struct {
	// MasterTerm is the term in which this node is the master, or 0.
	MasterTerm interface{ Store(uint64) }

	// Waits is shared with the owners of resources that are not actors.
	Waits pace.Waits

	MasterChanges, Retries, FailedScrubs interface{ Inc() }

	Lookups interface{ Add(float64) }

	HasMaster, QueuedWrites, QueuedBytes, QueuedReads, CommitIndex, AppliedIndex interface{ Set(float64) }

	LogSync, LogBatch, Commit, VolumeSync, VolumeBatch, VolumeBatchBytes interface{ Observe(float64) }
}

// NewMeters declares the metrics of actors. reg may be nil.
func NewMeters(reg prometheus.Registerer, masterTerm *atomic.Uint64) *Meters {
	in := promauto.With(reg)
	counter := func(name, help string) prometheus.Counter {
		return in.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	}
	gauge := func(name, help string) prometheus.Gauge {
		return in.NewGauge(prometheus.GaugeOpts{Name: name, Help: help})
	}
	histogram := func(name string, buckets []float64, help string) prometheus.Histogram {
		return in.NewHistogram(prometheus.HistogramOpts{Name: name, Help: help, Buckets: buckets})
	}
	seconds := []float64{.00025, .0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 10}
	items := prometheus.ExponentialBuckets(1, 4, 7)
	bytes := prometheus.ExponentialBuckets(4<<10, 4, 7)
	return &Meters{
		MasterTerm:    masterTerm,
		HasMaster:     gauge("tiercel_node_has_master", "1 while this node has a master that takes writes."),
		MasterChanges: counter("tiercel_node_master_changes_total", "New masters that this node saw after its first."),

		QueuedWrites: gauge("tiercel_gateway_queued_writes", "Writes that have no outcome yet."),
		QueuedBytes:  gauge("tiercel_gateway_queued_bytes", "Content of the queued writes."),
		QueuedReads:  gauge("tiercel_gateway_queued_reads", "Lookups that have no answer yet."),
		Retries:      counter("tiercel_gateway_retries_total", "Steps of writes that were repeated."),

		Lookups: counter("tiercel_catalog_lookups_total", "Lookups that this node's catalog has answered by message."),

		CommitIndex:  gauge("tiercel_log_commit_index", "Newest entry that this node knows to be committed."),
		AppliedIndex: gauge("tiercel_log_applied_index", "Newest entry that this node's catalog has applied."),
		LogSync:      histogram("tiercel_log_fsync_seconds", seconds, "Time to write and sync one batch of the log."),
		LogBatch:     histogram("tiercel_log_batch_entries", items, "Entries in one batch of the log."),
		Commit: histogram("tiercel_log_commit_seconds", seconds,
			"Time from a command's arrival at this master to its outcome."),

		VolumeSync: histogram("tiercel_volume_fsync_seconds", seconds,
			"Time to write and sync one batch of a volume."),
		VolumeBatch:      histogram("tiercel_volume_batch_records", items, "Records in one batch of a primary."),
		VolumeBatchBytes: histogram("tiercel_volume_batch_bytes", bytes, "Content in one batch of a primary."),
		FailedScrubs:     counter("tiercel_volume_failed_scrubs_total", "Checks of a whole copy that found damage."),
	}
}

// NewWaits declares the metric of waits. A node needs it before it has a runtime.
func NewWaits(reg prometheus.Registerer) pace.Waits {
	waits := promauto.With(reg).NewCounterVec(prometheus.CounterOpts{
		Name: "tiercel_flow_wait_seconds_total", Help: "Time spent waiting for a resource, summed over all waiters.",
	}, []string{"resource"})
	// Create every series now, so that it is exported as 0 before the first wait.
	for _, r := range pace.Resources {
		waits.WithLabelValues(string(r))
	}
	return func(r pace.Resource, d time.Duration) { waits.WithLabelValues(string(r)).Add(d.Seconds()) }
}

// Meters returns the metrics of this node.
func (c *Context) Meters() *Meters { return c.shell.host.Meters() }
