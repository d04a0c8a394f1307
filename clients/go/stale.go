package tiercel

import (
	"net/http"
	"strings"
	"time"

	"tiercel/cluster/model"
)

// staleWarningEvery is the least time between two calls of Options.OnStale.
const staleWarningEvery = time.Minute

// isUnchecked reports whether a node without a master made the response from its own catalog.
func isUnchecked(resp *http.Response) bool {
	return resp.Header.Get("X-Storage-Consistency") == model.ConsistencyUnchecked
}

// needsCheck reports whether a call is a read whose result cannot show that it is unchecked. The calls that diagnose a
// cluster without a master have the field Unchecked instead.
func (k *call) needsCheck() bool {
	for _, diagnostic := range []string{
		"/cluster/status", "/cluster/workers", "/cluster/jobs", "/cluster/events", "/nodes",
	} {
		if strings.HasPrefix(k.path, diagnostic) {
			return false
		}
	}
	return k.method == http.MethodGet || k.method == http.MethodHead || k.path == "/batch/read"
}

// checkStale handles an unchecked response. It warns and returns nil if that is allowed. Otherwise it returns a
// failure that is retried like any other no_master.
func (c *Client) checkStale(k *call, allowed bool) error {
	problem := k.server.String() + " has no master, so its data may be out of date"
	if allowed {
		now, last := time.Now(), c.warnedStale.Load()
		if (last == nil || now.Sub(*last) >= staleWarningEvery) && c.warnedStale.CompareAndSwap(last, &now) {
			c.onStale(problem)
		}
		return nil
	}
	err := c.errorf(model.CodeNoMaster, k.op, "%s; use another node, or accept stale data with Options.AllowStale",
		problem).With(model.DetailConsistency, model.ConsistencyUnchecked)
	return &failure{err: err, again: true, stale: true, server: k.server}
}
