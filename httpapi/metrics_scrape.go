package httpapi

import (
	"context"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/valyala/fasthttp"
	"github.com/valyala/fasthttp/fasthttpadaptor"

	"tiercel/internal/metrics"
	"tiercel/messages"
)

const (
	// readingTimeout ends a reading of the master's figures. No scrape waits that long.
	readingTimeout = 10 * time.Second
	// maxMeteredTenants bounds the label tenant.
	maxMeteredTenants = 10 * maxQuotasLimit
)

// metricsHandler answers /metrics. Tenants may be many, so their series come only with ?tenants=true. It
// registers every series in withTenants.
func (s *env) metricsHandler(withTenants *prometheus.Registry) func(*call) error {
	s.cfg.Registry.MustRegister(ofMaster(s, (*env).readFigures, clusterFamilies))
	withTenants.MustRegister(s.cfg.Registry, ofMaster(s, (*env).readTenants, tenantFamilies))
	usual, all := s.scraper(s.cfg.Registry), s.scraper(withTenants)
	return func(c *call) error {
		q, err := strictQuery(c.query, "tenants")
		if err != nil {
			return err
		}
		switch q["tenants"] {
		case "", "false":
			usual(c.ctx)
		case "true":
			all(c.ctx)
		default:
			return badQuery("tenants is %q; it must be true or false", clip(q["tenants"]))
		}
		return nil
	}
}

// Metrics returns all that /metrics can show.
func (s *Server) Metrics() prometheus.Collector { return s.allMetrics }

// scraper serves a registry. A series that is broken is logged, and does not take the others with it.
func (s *env) scraper(reg *prometheus.Registry) fasthttp.RequestHandler {
	return fasthttpadaptor.NewFastHTTPHandler(promhttp.HandlerFor(reg, promhttp.HandlerOpts{
		ErrorHandling: promhttp.ContinueOnError, ErrorLog: slog.NewLogLogger(s.cfg.Logger.Handler(), slog.LevelWarn),
	}))
}

// ofMaster returns a collector that has series only while this node is the master.
func ofMaster[T any](
	s *env, read func(*env, context.Context) *T, families []metrics.Family[*T],
) prometheus.Collector {
	source := &metrics.OfMaster[T]{Term: s.cfg.MasterTerm, Timeout: s.cfg.ScrapeTimeout, Read: func() *T {
		ctx, cancel := context.WithTimeout(s.base, readingTimeout)
		defer cancel()
		return read(s, ctx)
	}}
	return metrics.Table(source.Get, families)
}

type meteredTenants []*messages.QuotaInfo

func (s *env) readTenants(ctx context.Context) *meteredTenants {
	var all meteredTenants
	for after := ""; ; {
		page, err := ask[*messages.ListQuotasReply](ctx, s.gw,
			&messages.ListQuotas{After: after, Limit: maxQuotasLimit})
		if err != nil {
			return nil
		}
		if all, after = append(all, page.Quotas...), page.Next; after == "" || len(all) >= maxMeteredTenants {
			return &all
		}
	}
}

var tenantFamilies = []metrics.Family[*meteredTenants]{
	byTenant("tiercel_tenant_used_bytes", "Content and metadata that count against the quota.",
		func(q *messages.QuotaInfo) (int64, bool) { return q.UsedBytes, true }),
	byTenant("tiercel_tenant_limit_bytes", "The quota, if the tenant has one.",
		func(q *messages.QuotaInfo) (int64, bool) { return q.LimitBytes, q.Limited }),
	byTenant("tiercel_tenant_files", "Files of the tenant.",
		func(q *messages.QuotaInfo) (int64, bool) { return q.Files, true }),
}

func byTenant(name, help string, read func(*messages.QuotaInfo) (int64, bool)) metrics.Family[*meteredTenants] {
	return metrics.Many(name, "tenant", help, func(all *meteredTenants, emit metrics.Emit) {
		for _, q := range *all {
			if value, ok := read(q); ok {
				emit(float64(value), q.Tenant)
			}
		}
	})
}
