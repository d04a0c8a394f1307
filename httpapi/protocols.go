package httpapi

import (
	"net"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/model"
	"tiercel/httpapi/connection"
	"tiercel/httpapi/pipeline"
	"tiercel/httpapi/request"
	"tiercel/internal/data/releases"
)

// ServeProtocol accepts connections on ln for another protocol, as Serve does for ours, with the same limits on
// connections, requests and slow clients, and with the same TLS. name is the protocol's route in the metrics.
func (s *Server) ServeProtocol(ln net.Listener, name string, p pipeline.Protocol) error {
	own := connection.NewListener(ln, &s.env.Config, s.env.Meters, func() []byte {
		var response fasthttp.Response
		p.Reject(&response, string(s.env.AppendRequestID(nil)),
			model.Errorf(model.CodeOverloaded, "accept", "too many connections are open; try again later"))
		response.SetConnectionClose()
		return []byte(response.String())
	})
	routes := s.env.ProtocolRoutes(name, p)
	serve := func(ctx *fasthttp.RequestCtx) { s.env.Serve(ctx, routes[request.MethodIndex(ctx)]) }
	expect := func(ctx *fasthttp.RequestCtx) int { return s.env.Expect(ctx, routes[request.MethodIndex(ctx)]) }
	return s.serve(name, own, s.newServer(s.env.Traced(name, serve), expect, func(ctx *fasthttp.RequestCtx, err error) {
		if e := connection.Unreadable(ctx, err); e != nil {
			p.Reject(&ctx.Response, string(s.env.AppendRequestID(nil)), e)
			routes[0].Metrics.Observe(ctx.Response.StatusCode(), 0) // its method is not known
			routes[0].Metrics.CountXMLError(&ctx.Response)
		}
	}))
}

// CountRefusal counts a request of another protocol that was refused as unauthenticated or permission_denied.
func (s *Server) CountRefusal(reason model.Code) {
	s.env.Meters.RefusedRequests.WithLabelValues(string(reason)).Inc()
}

// Leases returns the leases that the readers of all protocols share.
func (s *Server) Leases() *releases.Leases { return s.env.Leases }
