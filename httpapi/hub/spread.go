package hub

import (
	"slices"
	"strings"

	"tiercel/messages"
)

// spreadPartBytes is small, so that the few connections of a client load all nodes evenly.
const spreadPartBytes = 16 << 20

// proxyHeaders show that a request has passed a proxy.
var proxyHeaders = []string{"Forwarded", "Via", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Real-Ip"}

// uploadOrigins returns the origins to which the client sends its parts in turn. The node that receives a part also
// sends all its copies, so the link of a single node would limit the push.
func (c call) uploadOrigins() []string {
	proxied := slices.ContainsFunc(proxyHeaders, func(h string) bool { return len(c.HTTP.Request.Header.Peek(h)) > 0 })
	if c.Env.Config.SpreadHubUploads && !proxied {
		if status, err := c.Env.Gateway.Cluster(c.Context()); err == nil {
			return originsLike(c.Origin(), status.Workers)
		}
	}
	return []string{c.Origin()}
}

// originsLike returns origin, and the addresses of the healthy workers that have its scheme and its datacenter. If no
// worker advertises origin, the client is behind NAT, a tunnel or a load balancer, and gets no other address.
func originsLike(origin string, workers []*messages.WorkerRow) []string {
	origins := []string{origin}
	own := slices.IndexFunc(workers, func(w *messages.WorkerRow) bool { return w.Http == origin })
	if own < 0 {
		return origins
	}
	scheme, _, _ := strings.Cut(origin, "//")
	for _, w := range workers {
		if w.Http != origin && w.State == messages.WorkerState_HEALTHY && w.Dc == workers[own].Dc &&
			strings.HasPrefix(w.Http, scheme) {
			origins = append(origins, w.Http)
		}
	}
	return origins
}
