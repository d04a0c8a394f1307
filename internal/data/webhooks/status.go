package webhooks

import (
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tiercel/cluster/warning"
	"tiercel/internal/metrics"
	"tiercel/messages"
)

const (
	// warnAfter lets a receiver restart without a warning.
	warnAfter = 5 * time.Minute
	// warnOfGapFor is how long the status shows that a receiver has missed changes.
	warnOfGapFor = 24 * time.Hour
	// namedInWarning limits the subscriptions that a warning names.
	namedInWarning = 4
)

// snapshot is the state of all deliveries at the last poll. It is empty unless this node is the master.
type snapshot struct {
	warnings []*messages.Warning
	targets  map[[2]string]targetStatus // by tenant and name
}

// targetStatus has the worst values of the subscriptions of a target.
type targetStatus struct {
	lagChanges uint64
	lag        time.Duration
	failing    bool
}

// Lag returns the age of the oldest change that a subscription has not passed, or 0.
func Lag(s *messages.Subscription, now time.Time) time.Duration { return since(s.OldestUnixMs, now) }

// since returns the time since a moment, or 0 if there is none.
func since(unixMs int64, now time.Time) time.Duration {
	if unixMs == 0 {
		return 0
	}
	return max(0, now.Sub(time.UnixMilli(unixMs)))
}

func statusOf(all []*messages.Subscription, now time.Time) *snapshot {
	status := &snapshot{targets: map[[2]string]targetStatus{}}
	var lagging, gaps []string
	for _, s := range all {
		row := s.Row
		lag := Lag(s, now)
		key := [2]string{s.Tenant, row.Target}
		t := status.targets[key]
		status.targets[key] = targetStatus{
			lagChanges: max(t.lagChanges, s.LagChanges), lag: max(t.lag, lag), failing: t.failing || row.Error != "",
		}

		name := fmt.Sprintf("%s of tenant %s", row.Target, s.Tenant)
		if row.Bucket != "" {
			name += " for bucket " + row.Bucket
		}
		// The feed may have removed the oldest changes, so a long failure can have a short lag.
		if behind := max(lag, since(row.FailingSinceUnixMs, now)); behind >= warnAfter {
			lagging = append(lagging, fmt.Sprintf("%s (%d minutes)", name, int(behind.Minutes())))
		}
		if row.GapUnixMs != 0 && since(row.GapUnixMs, now) < warnOfGapFor {
			gaps = append(gaps, name)
		}
	}
	warn := func(kind warning.Kind, format string, names []string) {
		if len(names) > 0 {
			named := warning.NamedOf(names[:min(len(names), namedInWarning)], len(names))
			status.warnings = append(status.warnings, kind.Newf(format, named))
		}
	}
	warn(warning.WebhookLagging, "webhooks are behind, because their receivers fail or are too slow: %s", lagging)
	warn(warning.WebhookGap, "webhooks have missed changes, and their receivers must list the files again: %s", gaps)
	return status
}

// Warnings returns the warnings for the cluster's status. It does not block.
func (s *Service) Warnings() []*messages.Warning { return s.status.Load().warnings }

// Metrics returns the collector of a service, which may be created later.
func Metrics(service func() *Service) prometheus.Collector { return metrics.Table(service, families) }

var families = []metrics.Family[*Service]{
	metrics.Many("tiercel_webhook_requests_total", "result", "Requests to the receivers of webhooks: accepted, failed.",
		func(s *Service, emit metrics.Emit) {
			emit(float64(s.accepted.Load()), "accepted")
			emit(float64(s.failed.Load()), "failed")
		}),
	ofTargets("tiercel_webhook_lag_changes", "Changes of its feed that a webhook has not passed. Only on the master.",
		func(t targetStatus) float64 { return float64(t.lagChanges) }),
	ofTargets("tiercel_webhook_lag_seconds",
		"Age of the oldest change that a webhook has not passed. Only on the master.",
		func(t targetStatus) float64 { return t.lag.Seconds() }),
	ofTargets("tiercel_webhook_failing", "1 while the last attempt of a webhook has failed. Only on the master.",
		func(t targetStatus) float64 { return metrics.Bool(t.failing) }),
}

func ofTargets(name, help string, value func(targetStatus) float64) metrics.Family[*Service] {
	return metrics.Many(name, "tenant webhook", help, func(s *Service, emit metrics.Emit) {
		for key, t := range s.status.Load().targets {
			emit(value(t), key[0], key[1])
		}
	})
}
