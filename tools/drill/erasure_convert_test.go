package drill

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"tiercel/tools/procs"
)

func TestErasure_ConversionIsThrottledSurvivesARestartAndFreesTheOldSpace(t *testing.T) {
	h := startCodedHosts(t)
	h.configure(`{"background_bytes_per_second":4000000}`)
	require.NoError(t, h.c.Do(h.via, http.MethodDelete, "/encoding?prefix=/models/", nil, "", nil))
	h.until("a part is converted", procs.Timeout, func() bool {
		jobs := h.jobs("conversion")
		return len(jobs) > 0 && jobs[len(jobs)-1].Progress.Done > 0
	})
	t.Logf("%+v", h.jobs("conversion"))
	h.without(func(*procs.Node) {}, h.c.Nodes[:5]...)
	h.until("three replicas and no fragments", procs.Timeout, func() bool {
		used := h.overhead(h.c.Nodes...)
		return used > 3 && used < 3.1 && h.quiet()
	})
	h.readAll(h.via, nil)

	require.NoError(t, h.c.Do(h.via, http.MethodPut, "/encoding", http.Header{"Content-Type": {"application/json"}},
		`{"prefix":"/models/","erasure":"4+2"}`, nil))
	h.until("4+2 and no replicas", procs.Timeout, func() bool { return h.overhead(h.c.Nodes...) < 1.55 && h.quiet() })
	t.Logf("%+v", h.jobs("conversion"))
	h.without(func(n *procs.Node) { h.readAll(n, nil) }, h.c.Nodes[4:]...)
}
