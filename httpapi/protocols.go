package httpapi

import (
	"errors"
	"fmt"
	"math"
	"net"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/model"
	"tiercel/httpapi/connection"
	"tiercel/httpapi/pipeline"
	"tiercel/httpapi/request"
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
	server := &fasthttp.Server{
		Name: s.http.Name, HeaderReceived: s.headerReceived, Logger: s.http.Logger,
		Handler: s.env.Traced(name,
			func(ctx *fasthttp.RequestCtx) { s.env.Serve(ctx, routes[request.MethodIndex(ctx)]) }),
		ExpectHandler: func(ctx *fasthttp.RequestCtx) int {
			return s.env.Expect(ctx,
				routes[request.MethodIndex(ctx)])
		},
		ErrorHandler: func(ctx *fasthttp.RequestCtx, err error) {
			if e := connection.Unreadable(ctx, err); e != nil {
				p.Reject(&ctx.Response, string(s.env.AppendRequestID(nil)), e)
				routes[0].Metrics.Observe(ctx.Response.StatusCode(), 0) // its method is not known
				routes[0].Metrics.CountXMLError(&ctx.Response)
			}
		},
		StreamRequestBody: true, MaxRequestBodySize: math.MaxInt, DisablePreParseMultipartForm: true,
		ReadBufferSize: s.http.ReadBufferSize, WriteBufferSize: s.http.WriteBufferSize, ReadTimeout: s.http.ReadTimeout,
		IdleTimeout:        s.http.IdleTimeout,
		MaxRequestsPerConn: s.http.MaxRequestsPerConn, Concurrency: s.http.Concurrency, NoDefaultContentType: true,
		CloseOnShutdown: true, SecureErrorLogMessage: true, LazyRequestTime: true,
	}
	s.mu.Lock()
	if s.stopped {
		s.mu.Unlock()
		return errors.Join(fmt.Errorf("serve %s: the server is already shut down", name), ln.Close())
	}
	s.listeners, s.others = append(s.listeners, own), append(s.others, server)
	s.mu.Unlock()
	go own.Recheck(s.env.Base)
	if err := server.Serve(own.Secured(s.badRequest)); err != nil {
		return fmt.Errorf("serve %s on %s: %w", name, ln.Addr(), err)
	}
	return nil
}

// CountRefusal counts a request of another protocol that was refused as unauthenticated or permission_denied.
func (s *Server) CountRefusal(reason model.Code) {
	s.env.Meters.RefusedRequests.WithLabelValues(string(reason)).Inc()
}
