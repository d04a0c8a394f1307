package meters

import (
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/valyala/fasthttp"

	"tiercel/httpapi/fixtures"
)

func TestMetrics_CountingARequestAllocatesNothing(t *testing.T) {
	m := New(prometheus.NewRegistry())
	s3 := m.Route("s3", "GET")
	var ctx fasthttp.RequestCtx
	ctx.Error("<Error><Code>NoSuchKey</Code></Error>", 404)
	assert.Zero(t, testing.AllocsPerRun(999, func() {
		s3.Observe(404, time.Second)
		s3.CountXMLError(&ctx.Response)
	}))
	assert.Equal(t, 1000.0, fixtures.ValueOf(m.errors.WithLabelValues("s3", "GET", "NoSuchKey")))
}
