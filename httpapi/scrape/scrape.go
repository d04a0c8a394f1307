package scrape

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/valyala/fasthttp"
	"github.com/valyala/fasthttp/fasthttpadaptor"

	"tiercel/httpapi/admin"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
	"tiercel/internal/metrics"
	"tiercel/messages"
)

const (
	// readingTimeout ends a reading of the master's figures. No scrape waits that long.
	readingTimeout = 10 * time.Second
	// maxMeteredTenants bounds the label tenant.
	maxMeteredTenants = 10 * admin.MaxQuotasLimit
)

// Handler answers /metrics. Tenants may be many, so their series come only with ?tenants=true. Handler registers the
// series of the cluster in the node's registry, and both that registry and the series of tenants in withTenants.
func Handler(s *request.Env, withTenants *prometheus.Registry) func(*request.Call) error {
	s.Config.Registry.MustRegister(ofMaster(s, readFigures, slices.Concat(clusterFamilies, diskFamilies)))
	withTenants.MustRegister(s.Config.Registry, ofMaster(s, readTenants, tenantFamilies))
	usual := scraper(s, s.Config.Registry)
	all := scraper(s, withTenants)
	return func(c *request.Call) error {
		q, err := parse.StrictQuery(c.Query, "tenants")
		if err != nil {
			return err
		}
		switch q["tenants"] {
		case "", "false":
			usual(c.HTTP)
		case "true":
			all(c.HTTP)
		default:
			return parse.BadQuery("tenants is %q; it must be true or false", parse.Clip(q["tenants"]))
		}
		return nil
	}
}

// scraper serves a registry. A series that is broken is logged, and does not take the others with it.
func scraper(s *request.Env, reg *prometheus.Registry) fasthttp.RequestHandler {
	return fasthttpadaptor.NewFastHTTPHandler(promhttp.HandlerFor(reg, promhttp.HandlerOpts{
		ErrorHandling: promhttp.ContinueOnError, ErrorLog: slog.NewLogLogger(s.Config.Logger.Handler(), slog.LevelWarn),
	}))
}

// ofMaster returns a collector that has series only while this node is the master.
func ofMaster[T any](
	s *request.Env, read func(*request.Env, context.Context) *T, families []metrics.Family[*T],
) prometheus.Collector {
	source := &metrics.OfMaster[T]{Env: s.Config.Env, Term: s.Config.MasterTerm, Timeout: s.Config.ScrapeTimeout}
	source.Read = func() *T {
		ctx, cancel := context.WithTimeout(s.Base, readingTimeout)
		defer cancel()
		return read(s, ctx)
	}
	return metrics.Table(source.Get, families)
}

type meteredTenants []*messages.QuotaInfo

func readTenants(s *request.Env, ctx context.Context) *meteredTenants {
	var all meteredTenants
	for after := ""; ; {
		page, err := request.Ask[*messages.ListQuotasReply](ctx, s.Gateway,
			&messages.ListQuotas{After: after, Limit: admin.MaxQuotasLimit})
		if err != nil {
			return nil
		}
		all = append(all, page.Quotas...)
		after = page.Next
		if after == "" || len(all) >= maxMeteredTenants {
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
