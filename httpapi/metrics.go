package httpapi

import (
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// httpMetrics are the edge's own. Labels are bounded: routes as they are written in
// routes.go, their methods, status classes; never a path.
type httpMetrics struct {
	requests, errors   *prometheus.CounterVec
	duration           *prometheus.HistogramVec
	bytesIn, bytesOut  prometheus.Counter
	refusedConnections *prometheus.CounterVec
	refusedRequests    *prometheus.CounterVec
	rejected           *prometheus.CounterVec
	evictedConnections prometheus.Counter
	cutResponses       prometheus.Counter
}

var statusClasses = [...]string{"", "1xx", "2xx", "3xx", "4xx", "5xx"}

func newMetrics(reg *prometheus.Registry) *httpMetrics {
	m := &httpMetrics{
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "tiercel_http_requests_total", Help: "Requests answered, by status class.",
		}, []string{"route", "method", "status"}),
		errors: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "tiercel_http_errors_total", Help: "Errors answered, by the code of the API or of S3.",
		}, []string{"route", "method", "code"}),
		duration: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "tiercel_http_request_duration_seconds", Help: "Time from the header to the answer.",
			Buckets: []float64{.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60},
		}, []string{"route", "method"}),
		bytesIn: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "tiercel_http_received_bytes_total", Help: "Bytes read from clients, headers included.",
		}),
		bytesOut: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "tiercel_http_sent_bytes_total", Help: "Bytes written to clients, headers included.",
		}),
		refusedConnections: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "tiercel_http_refused_connections_total",
			Help: "Connections beyond a limit, by limit: total.",
		}, []string{"limit"}),
		rejected: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "tiercel_http_admission_rejections_total",
			Help: "Requests that exceeded their share of a resource, by resource.",
		}, []string{"resource"}),
		evictedConnections: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "tiercel_http_evicted_connections_total",
			Help: "Idle or unauthenticated connections that were closed to make room for new ones.",
		}),
		cutResponses: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "tiercel_http_cut_responses_total", Help: "Responses that ended before their declared length.",
		}),
	}
	m.refusedRequests = newRefusedRequests()
	reg.MustRegister(m.requests, m.errors, m.duration, m.rejected, m.evictedConnections)
	reg.MustRegister(m.bytesIn, m.bytesOut, m.refusedConnections, m.refusedRequests, m.cutResponses)
	return m
}

// gauges registers gauges that are read on demand.
func (m *httpMetrics) gauges(reg *prometheus.Registry, inFlight, connections func() float64) {
	reg.MustRegister(
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "tiercel_http_requests_in_flight", Help: "Requests under way, streamed responses included.",
		}, inFlight),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "tiercel_http_open_connections", Help: "Connections open.",
		}, connections),
	)
}

// routeMetrics are the metrics of one route and method. Each series is made on its first use and then kept here.
type routeMetrics struct {
	byClass  [len(statusClasses)]func() prometheus.Counter
	duration func() prometheus.Observer

	newCode func(code string) prometheus.Counter
	mu      sync.Mutex
	byCode  map[string]prometheus.Counter
}

func (m *httpMetrics) route(route, method string) *routeMetrics {
	r := &routeMetrics{
		duration: sync.OnceValue(func() prometheus.Observer { return m.duration.WithLabelValues(route, method) }),
		newCode:  func(code string) prometheus.Counter { return m.errors.WithLabelValues(route, method, code) },
		byCode:   make(map[string]prometheus.Counter),
	}
	for i, class := range statusClasses {
		r.byClass[i] = sync.OnceValue(func() prometheus.Counter {
			return m.requests.WithLabelValues(route, method, class)
		})
	}
	return r
}

// observe counts one answered request.
func (r *routeMetrics) observe(status int, took time.Duration) {
	if class := status / 100; class >= 1 && class < len(statusClasses) {
		r.byClass[class]().Inc()
	}
	r.duration().Observe(took.Seconds())
}

// countError counts an error that was answered. The code is one of the server's own, never text of a client.
func (r *routeMetrics) countError(code string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	counter := r.byCode[code]
	if counter == nil {
		kept := strings.Clone(code)
		counter = r.newCode(kept)
		r.byCode[kept] = counter
	}
	counter.Inc()
}
