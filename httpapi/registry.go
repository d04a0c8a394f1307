package httpapi

import (
	"github.com/fasthttp/router"
	"github.com/valyala/fasthttp"

	"tiercel/httpapi/registry"
	"tiercel/httpapi/request"
)

// addRegistryRoutes registers the routes of the OCI distribution protocol, which the OpenAPI document does not
// describe. As for the hub, one pattern takes all paths, and routeOf picks the class.
func (s *Server) addRegistryRoutes(r *router.Router) {
	const pattern = registry.Prefix + "{path:*}"
	s.registryRoutes = map[string]*[registry.Classes]request.Route{}
	for _, method := range hubMethods {
		routes := new([registry.Classes]request.Route)
		metrics := s.env.Meters.Route(request.PlainPattern(pattern), method)
		for class := range registry.Classes {
			routes[class] = class.Route()
			routes[class].Method = method
			routes[class].Pattern = pattern
			routes[class].Metrics = metrics
		}
		s.registryRoutes[method] = routes
		r.Handle(method, pattern, s.env.Traced(request.PlainPattern(pattern), func(ctx *fasthttp.RequestCtx) {
			s.env.Serve(ctx, s.routeOf(method, ctx.URI().PathOriginal()))
		}))
	}
}

// addPreflightRoutes lets the pages of other sites read public repositories through the hub and the registry.
func (s *Server) addPreflightRoutes(r *router.Router, prefixes ...string) {
	for _, prefix := range prefixes {
		pattern := prefix + "{path:*}"
		r.OPTIONS(pattern, s.env.Handler(&request.Route{
			Method: "OPTIONS", Pattern: pattern, Needs: request.NeedNothing, Serve: request.Preflight,
			Metrics: s.env.Meters.Route(request.PlainPattern(pattern), "OPTIONS"),
		}))
	}
}
