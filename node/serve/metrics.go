package serve

import (
	goruntime "runtime"

	"github.com/prometheus/client_golang/prometheus/collectors"

	"tiercel/actors/runtime/live"
	"tiercel/internal/data/edge/fetch"
	"tiercel/internal/data/webhooks"
	"tiercel/internal/metrics"
	"tiercel/internal/version"
)

// registerMetrics adds the metrics of the process and of the node's parts. Reading them waits for no actor and no disk.
func (s *serving) registerMetrics() {
	s.registry.MustRegister(
		collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		metrics.Table(func() *serving { return s }, nodeFamilies),
		metrics.Table(func() *fetch.Stats { return new(s.client.ReadStats()) }, readFamilies),
		metrics.Table(func() *live.Stats { return new(s.node.Stats()) }, runtimeFamilies),
		webhooks.Metrics(func() *webhooks.Service { return s.webhooks }),
	)
}

var nodeFamilies = []metrics.Family[*serving]{
	metrics.Many("tiercel_build_info", "version go_version worker", "Always 1. Names the program and the node.",
		func(s *serving, emit metrics.Emit) {
			emit(1, version.Version, goruntime.Version(), string(s.node.Node()))
		}),
	metrics.One("tiercel_node_is_master", "1 while this node is the master.",
		func(s *serving) float64 { return metrics.Bool(s.node.MasterTerm() != 0) }),
	metrics.Many("tiercel_certificate_remaining_seconds", "certificate", "Time until expiry: node, authority.",
		func(s *serving, emit metrics.Emit) {
			for name, end := range s.secrets.certs.Expiries() {
				emit(end.Sub(s.env.Now()).Seconds(), name)
			}
		}),
	metrics.One("tiercel_gateway_body_memory_bytes", "Memory that bodies of requests hold.",
		func(s *serving) int64 { held, _ := s.client.BodyMemory(); return held }),
	metrics.One("tiercel_gateway_body_memory_limit_bytes", "Memory that bodies of requests may hold.",
		func(s *serving) int64 { _, limit := s.client.BodyMemory(); return limit }),
	metrics.One("tiercel_volume_checksum_failures_total", "Reads of this node's disk that found damage.",
		func(s *serving) uint64 { return s.data.Volumes.DamagedReads() }),
}

var readFamilies = []metrics.Family[*fetch.Stats]{
	metrics.One("tiercel_read_cache_bytes", "Memory that the cache of other nodes' content holds.",
		func(s *fetch.Stats) int64 { return s.Cached }),
	metrics.One("tiercel_read_cache_limit_bytes", "Memory that the cache of other nodes' content may hold.",
		func(s *fetch.Stats) int64 { return s.Limit }),
	metrics.One("tiercel_read_cache_hit_bytes_total", "Content that came from the cache or from a shared fetch.",
		func(s *fetch.Stats) int64 { return s.Hits }),
	metrics.One("tiercel_read_cache_miss_bytes_total", "Content that a read had to fetch from another node.",
		func(s *fetch.Stats) int64 { return s.Misses }),
	metrics.Many("tiercel_read_fetched_bytes_total", "distance",
		"Content received for reads: host, rack, datacenter, remote.",
		func(s *fetch.Stats, emit metrics.Emit) {
			for distance, name := range [len(s.Fetched)]string{"host", "rack", "datacenter", "remote"} {
				emit(float64(s.Fetched[distance]), name)
			}
		}),
	metrics.Many("tiercel_read_repeated_bytes_total", "reason", "Content that was requested again: hedge, timeout.",
		func(s *fetch.Stats, emit metrics.Emit) {
			emit(float64(s.Hedged), "hedge")
			emit(float64(s.Retried), "timeout")
		}),
}

var runtimeFamilies = []metrics.Family[*live.Stats]{
	metrics.One("tiercel_actor_restarts_total", "Actors that were restarted after a failure.",
		func(s *live.Stats) uint64 { return s.Restarts }),
	metrics.One("tiercel_actor_dead_letters_total", "Messages to an actor that does not exist.",
		func(s *live.Stats) uint64 { return s.DeadLetters }),
	metrics.One("tiercel_peer_connections", "Nodes to which this node has a connection.",
		func(s *live.Stats) int { return s.LinksUp }),
	metrics.One("tiercel_peer_connections_lost_total", "Connections to nodes that broke or could not be made.",
		func(s *live.Stats) uint64 { return s.LinksLost }),
	metrics.One("tiercel_peer_queued_bytes", "Control messages that wait to be sent.",
		func(s *live.Stats) int64 { return s.QueuedBytes }),
	metrics.Many("tiercel_peer_dropped_messages_total", "reason",
		"Messages lost: unreachable, overflow, stale, invalid.",
		func(s *live.Stats, emit metrics.Emit) {
			emit(float64(s.UnreachablePeers), "unreachable")
			emit(float64(s.LinkOverflows), "overflow")
			emit(float64(s.StaleIncarnations+s.Misdirected), "stale")
			emit(float64(s.UnknownEnvelopes+s.OversizeMessages+s.UnsendableMessages+s.RefusedFrames), "invalid")
		}),
}
