package meters

import (
	"bytes"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/valyala/fasthttp"
)

// Metrics are the metrics of the HTTP server; New has the meaning of each. Labels are bounded: routes as they are
// written in httpapi/routes.go, their methods and status classes, but never a path.
type Metrics struct {
	Requests, errors   *prometheus.CounterVec
	duration           *prometheus.HistogramVec
	BytesIn, BytesOut  prometheus.Counter
	RefusedConnections *prometheus.CounterVec
	RefusedRequests    *prometheus.CounterVec
	Rejected           *prometheus.CounterVec
	EvictedConnections prometheus.Counter
	CutResponses       prometheus.Counter
}

var statusClasses = [...]string{"", "1xx", "2xx", "3xx", "4xx", "5xx"}

// New registers the metrics in reg.
func New(reg *prometheus.Registry) *Metrics {
	auto := promauto.With(reg)
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		return auto.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
	}
	single := func(name, help string) prometheus.Counter { return counter(name, help).WithLabelValues() }
	return &Metrics{
		Requests: counter("tiercel_http_requests_total", "Requests answered, by status class.",
			"route", "method", "status"),
		errors: counter("tiercel_http_errors_total", "Errors answered, by the code of the API or of S3.",
			"route", "method", "code"),
		duration: auto.NewHistogramVec(prometheus.HistogramOpts{
			Name: "tiercel_http_request_duration_seconds", Help: "Time from the header to the answer.",
			Buckets: []float64{.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60},
		}, []string{"route", "method"}),
		BytesIn:  single("tiercel_http_received_bytes_total", "Bytes read from clients, headers included."),
		BytesOut: single("tiercel_http_sent_bytes_total", "Bytes written to clients, headers included."),
		RefusedConnections: counter("tiercel_http_refused_connections_total",
			"Connections beyond a limit, by limit: total.", "limit"),
		RefusedRequests: counter("tiercel_http_refused_requests_total",
			"Requests refused by authentication or authorization.", "reason"),
		Rejected: counter("tiercel_http_admission_rejections_total",
			"Requests that exceeded their share of a resource, by resource.", "resource"),
		EvictedConnections: single("tiercel_http_evicted_connections_total",
			"Idle or unauthenticated connections that were closed to make room for new ones."),
		CutResponses: single("tiercel_http_cut_responses_total", "Responses that ended before their declared length."),
	}
}

// Gauges registers gauges that are read on demand.
func (m *Metrics) Gauges(reg *prometheus.Registry, inFlight, connections func() float64) {
	reg.MustRegister(
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "tiercel_http_requests_in_flight", Help: "Requests in flight, including streamed responses.",
		}, inFlight),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "tiercel_http_open_connections", Help: "Connections open.",
		}, connections),
	)
}

// Route has the metrics of one route and method. Each series is made on its first use and then kept here.
type Route struct {
	byClass  [len(statusClasses)]func() prometheus.Counter
	duration func() prometheus.Observer

	newCode func(code string) prometheus.Counter
	mu      sync.Mutex
	byCode  map[string]prometheus.Counter
}

// Route returns the metrics of one route and method.
func (m *Metrics) Route(route, method string) *Route {
	r := &Route{
		duration: sync.OnceValue(func() prometheus.Observer { return m.duration.WithLabelValues(route, method) }),
		newCode:  func(code string) prometheus.Counter { return m.errors.WithLabelValues(route, method, code) },
		byCode:   make(map[string]prometheus.Counter),
	}
	for i, class := range statusClasses {
		r.byClass[i] = sync.OnceValue(func() prometheus.Counter {
			return m.Requests.WithLabelValues(route, method, class)
		})
	}
	return r
}

// Observe counts one answered request.
func (r *Route) Observe(status int, took time.Duration) {
	if class := status / 100; class >= 1 && class < len(statusClasses) {
		r.byClass[class]().Inc()
	}
	r.duration().Observe(took.Seconds())
}

// CountError counts an error that was answered. The code is one of the server's own, never text of a client.
func (r *Route) CountError(code string) {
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

// CountXMLError counts the code of an error response that is XML, as in S3.
func (r *Route) CountXMLError(response *fasthttp.Response) {
	// Body would read a streamed response into memory.
	if response.StatusCode() < fasthttp.StatusBadRequest || response.IsBodyStream() {
		return
	}
	_, rest, _ := bytes.Cut(response.Body(), []byte("<Code>"))
	if code, _, ok := bytes.Cut(rest, []byte("</Code>")); ok {
		r.CountError(string(code))
	}
}
