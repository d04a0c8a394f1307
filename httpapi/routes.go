package httpapi

import (
	"strings"

	"github.com/fasthttp/router"
	"github.com/valyala/fasthttp"

	"tiercel/cluster/model"
	"tiercel/httpapi/pipeline"
	"tiercel/messages"
)

// basePath is where the API begins (docs/api.md).
const basePath = "/api/v1/storage"

const filesPrefix = basePath + "/files/"

// route is one method of one pattern.
type route struct {
	method, pattern string
	needs           need              // what the caller must have
	serve           func(*call) error // answers a request
	expect          func(*call) error // validates a request before 100 Continue; may be nil
	metrics         *routeMetrics
	protocol        pipeline.Protocol // nil for the REST API
}

// declaration says what is served at a path, and who may call it.
type declaration struct {
	method, path  string
	needs         need
	serve, expect func(*call) error // as in route
}

// storageRoutes lists the routes below basePath. The OpenAPI document says the same, and a test compares the two. The
// router wants /files before /files/{path:*}.
//
// A path ends with the query parameters that the route takes. The handler finds them in call.params; all others are
// refused. With "?*" the handler reads the query itself.
func storageRoutes() []declaration {
	json := (*call).expectJSON
	return []declaration{
		{"GET", "/files?prefix&delimiter&limit&cursor", needRead, (*call).listFiles, nil},
		{"PUT", "/files/{path:*}?*", needWrite, (*call).putFile, (*call).expectPut},
		{"GET", "/files/{path:*}?*", needRead, (*call).getFile, nil},
		{"HEAD", "/files/{path:*}?*", needRead, (*call).getFile, nil},
		{"DELETE", "/files/{path:*}?version", needWrite, (*call).deleteFile, nil},
		{"POST", "/move", needWrite, (*call).moveFile, json},
		{"POST", "/download?path&version", needForm, (*call).download, nil}, // POST for its form; it changes nothing
		{"POST", "/copy", needWrite, (*call).copyFile, json},
		{"POST", "/retier", needWrite, (*call).retierFiles, json},
		{"GET", "/versions?path&prefix&delimiter&at&limit&cursor", needRead, (*call).listVersions, nil},
		{"POST", "/rollback", needWrite, (*call).rollBack, json},
		{"GET", "/versioning", needRead, (*call).listVersioning, nil},
		{"PUT", "/versioning", needWrite, (*call).changeVersioning, json},
		{"GET", "/lifecycle?prefix", needRead, (*call).listLifecycle, nil},
		{"PUT", "/lifecycle?dry_run", needWrite, (*call).setLifecycle, json},
		{"DELETE", "/lifecycle?prefix&dry_run", needWrite, (*call).removeLifecycle, json},
		{"POST", "/uploads?path", needWrite, (*call).beginUpload, nil},
		{"GET", "/uploads?cursor", needRead, (*call).listUploads, nil},
		{"GET", "/uploads/{id}", needRead, (*call).showUpload, nil},
		{"PUT", "/uploads/{id}?part", needWrite, (*call).putPart, (*call).expectPart},
		{"DELETE", "/uploads/{id}", needWrite, (*call).abortUpload, nil},
		{"POST", "/uploads/{id}/complete", needWrite, (*call).completeUpload, json},
		{"POST", "/batch/stat?*", needRead, (*call).statFiles, nil},
		{"POST", "/batch?*", needWrite, (*call).postBatch, (*call).expectBatch},
		{"POST", "/batch/read?*", needRead, (*call).readFiles, nil}, // POST for its list of paths; it changes nothing
		{"GET", "/cluster/status", needWatch, (*call).clusterStatus, nil},
		{"GET", "/cluster/events?after&limit", needWatch, (*call).listEvents, nil},
		{"GET", "/cluster/history?range", needWatch, (*call).showHistory, nil},
		{"GET", "/cluster/workers", needWatch, (*call).listWorkers, nil},
		{"GET", "/cluster/workers/{id}", needWatch, (*call).showWorker, nil},
		{"DELETE", "/cluster/workers/{id}?force", needManage, (*call).removeWorker, nil},
		{"GET", "/cluster/master", needWatch, (*call).showMaster, nil},
		{"POST", "/cluster/master/promote", needManage, (*call).promote, json},
		{"POST", "/cluster/init", needManage, (*call).initCluster, nil},
		{"POST", "/cluster/storm-brake/release", needManage, (*call).releaseBrake, nil},
		{"POST", "/cluster/workers/{id}/drain?dry_run", needManage, (*call).startDrain, nil},
		{"DELETE", "/cluster/workers/{id}/drain", needManage, (*call).cancelDrain, nil},
		{"POST", "/cluster/rebalance", needManage, (*call).startRebalance, json},
		{"GET", "/cluster/rebalance", needWatch, (*call).listRebalances, nil},
		{"POST", "/cluster/scrub", needManage,
			startJob(func(limit uint64) messages.Headed { return &messages.StartScrub{BytesPerSecond: limit} }), json},
		{"GET", "/cluster/jobs?kind&state", needWatch, (*call).listJobs, nil},
		{"GET", "/cluster/jobs/{id}", needWatch, (*call).showJob, nil},
		{"POST", "/cluster/jobs/{id}/pause", needManage, (*call).pauseJob, nil},
		{"POST", "/cluster/jobs/{id}/resume", needManage, (*call).resumeJob, nil},
		{"POST", "/cluster/jobs/{id}/cancel", needManage, (*call).cancelJob, nil},
		{"GET", "/cluster/replication", needWatch, (*call).showReplication, nil},
		// This lists files of all tenants.
		{"GET", "/cluster/replication/files?state&tenant&limit&cursor", needManage, (*call).listAffected, nil},
		{"GET", "/cluster/placement/explain?path&size&tier&from", needRead, (*call).explainPlacement, nil},
		{"GET", "/cluster/config", needWatch, (*call).showConfig, nil},
		{"PUT", "/cluster/config", needManage, (*call).changeConfig, json},
		{"GET", "/cluster/backup", needManage, (*call).backup, nil}, // it holds everything
		{"GET", "/cluster/backups", needWatch, (*call).listBackups, nil},
		{"DELETE", "/cluster/backups/{id}", needManage, (*call).releaseBackup, nil},
		{"GET", "/cluster/links", needWatch, onLinks(linkRequest.list), nil},
		{"POST", "/cluster/links?dry_run", needManage, onLinks(linkRequest.add), json},
		{"GET", "/cluster/links/{name}", needWatch, onLinks(linkRequest.show), nil},
		{"PUT", "/cluster/links/{name}", needManage, onLinks(linkRequest.change), json},
		{"DELETE", "/cluster/links/{name}", needManage, onLinks(linkRequest.remove), nil},
		{"POST", "/cluster/links/{name}/pause", needManage, onLinks(linkRequest.pause), nil},
		{"POST", "/cluster/links/{name}/resume", needManage, onLinks(linkRequest.resume), nil},
		{"POST", "/cluster/links/{name}/compare", needManage, onLinks(linkRequest.compare), nil},
		{"POST", "/cluster/links/{name}/switch", needManage, onLinks(linkRequest.reverse), nil},
		{"POST", "/cluster/links/{name}/promote", needManage, onLinks(linkRequest.takeOver), nil},
		{"GET", "/cluster/links/{name}/files?state&limit&cursor", needManage, onLinks(linkRequest.files), nil},
		{"POST", "/cluster/link-calls", needLink, (*call).serveLinkCall, nil},
		{"GET", "/whoami", needToken, (*call).whoami, nil},
		{"GET", "/tiers", needToken, (*call).listTiers, nil},
		{"PUT", "/tiers/{id}/config", needManage, (*call).changeTier, json},
		{"GET", "/license", needWatch, (*call).showLicense, nil},
		{"PUT", "/license", needManage, (*call).installLicense, json},
		{"GET", "/quotas?tenant&limit&cursor", needToken, (*call).listQuotas, nil},
		{"POST", "/quotas", needManage, (*call).changeQuota, json},
		{"POST", "/quotas/verify", needManage, (*call).verifyQuotas, json},
	}
}

// otherRoutes lists the routes outside basePath. The probes are open, because load balancers and service managers have
// no token. So is the page of the dashboard, which holds nothing of the cluster: it asks /cluster/status with the token
// that it is given. Metrics sum up all tenants, so they want a token that is bound to the cluster.
func (s *Server) otherRoutes() []declaration {
	return []declaration{
		{"GET", "/healthz", needNothing, (*call).health, nil},
		{"HEAD", "/healthz", needNothing, (*call).health, nil},
		{"GET", "/startedz", needNothing, (*call).started, nil},
		{"HEAD", "/startedz", needNothing, (*call).started, nil},
		{"GET", "/readyz", needNothing, (*call).ready, nil},
		{"HEAD", "/readyz", needNothing, (*call).ready, nil},
		{"GET", "/metrics", needWatch, s.metricsHandler(), nil},
		{"GET", "/batch.proto", needToken, (*call).batchSchema, nil},
		{"GET", "/openapi.json", needToken, (*call).openAPI, nil},
		{"GET", "/", needNothing, (*call).dashboard, nil},
	}
}

// newRoute makes the route of a declaration. Without needs, only admins of the cluster may call it.
func (s *Server) newRoute(prefix string, d declaration) *route {
	if d.needs == (need{}) {
		d.needs = needManage
	}
	pattern, query, _ := strings.Cut(prefix+d.path, "?")
	if prefix == basePath && query != "*" {
		known := strings.FieldsFunc(query, func(r rune) bool { return r == '&' })
		d.serve, d.expect = withParams(known, d.serve), withParams(known, d.expect)
	}
	return &route{
		method: d.method, pattern: pattern, needs: d.needs, serve: d.serve, expect: d.expect,
		metrics: s.met.route(plainPattern(pattern), d.method),
	}
}

// withParams returns a handler that decodes the query into call.params and then calls next, which may be nil.
func withParams(known []string, next func(*call) error) func(*call) error {
	return func(c *call) (err error) {
		if c.params, err = strictQuery(c.query, known...); err != nil || next == nil {
			return err
		}
		return next(c)
	}
}

// buildRouter registers the routes. The router takes paths as they are on the wire and corrects none.
func (s *Server) buildRouter() fasthttp.RequestHandler {
	r := router.New()
	r.RedirectTrailingSlash = false
	r.RedirectFixedPath = false
	r.HandleOPTIONS = false
	r.HandleMethodNotAllowed = true
	for _, d := range storageRoutes() {
		s.routes = append(s.routes, s.newRoute(basePath, d))
	}
	for _, d := range s.otherRoutes() {
		s.routes = append(s.routes, s.newRoute("", d))
	}
	for _, rt := range s.routes {
		handler := s.handle(rt)
		if strings.HasPrefix(rt.pattern, basePath) {
			handler = s.traced(plainPattern(rt.pattern), handler)
		}
		r.Handle(rt.method, rt.pattern, handler)
	}
	r.NotFound = s.handle(s.stray(noRoute))
	r.MethodNotAllowed = s.handle(s.stray(wrongMethod))
	return r.Handler
}

// stray returns the route for unmatched requests.
func (s *Server) stray(serve func(*call) error) *route {
	return &route{
		method: "any", pattern: "unknown", serve: serve, metrics: s.met.route("unknown", "any"), needs: needToken,
	}
}

// plainPattern writes {path:*} as {path}, as metrics and the OpenAPI document do.
func plainPattern(pattern string) string { return strings.Replace(pattern, ":*", "", 1) }

// matches reports whether a path, as on the wire, is one of the route's.
func (rt *route) matches(path []byte) bool {
	fixed, rest, wild := strings.Cut(rt.pattern, "{")
	if !wild {
		return string(path) == rt.pattern
	}
	tail, ok := strings.CutPrefix(string(path), fixed)
	if !ok || strings.HasPrefix(rest, "path:*}") {
		return ok
	}
	_, end, _ := strings.Cut(rest, "}")
	segment, ok := strings.CutSuffix(tail, end)
	return ok && segment != "" && !strings.Contains(segment, "/")
}

// routeOf returns the route of a request that waits for 100 Continue. A request without a route is let through to its
// 404.
func (s *Server) routeOf(method string, path []byte) *route {
	for _, rt := range s.routes {
		if rt.method == method && rt.matches(path) {
			return rt
		}
	}
	return s.stray(noRoute)
}

func noRoute(c *call) error {
	if string(c.path) == filesPrefix {
		return errNoPath()
	}
	return model.Errorf(model.CodeNotFound, "route request",
		"there is nothing at %q; files are under %s, and /openapi.json lists the rest",
		clip(string(c.path)), filesPrefix)
}

// wrongMethod answers for a path that is taken by other methods. The router's
// own Allow names OPTIONS, which is not among them.
func wrongMethod(c *call) error {
	c.ctx.Response.Header.Del("Allow")
	if string(c.path) == filesPrefix {
		return errNoPath()
	}
	var methods []string
	for _, rt := range c.s.routes {
		if rt.matches(c.path) {
			methods = append(methods, rt.method)
		}
	}
	allow := strings.Join(methods, ", ")
	c.ctx.Response.Header.Set("Allow", allow)
	return model.Errorf(model.CodeMethodNotAllowed, "route request",
		"the method %s is not allowed here; allowed are %s",
		clip(string(c.ctx.Method())), allow)
}

// errNoPath answers for /files/, which the router knows as neither a file nor
// the listing.
func errNoPath() error {
	return badTarget("the file path is empty; files are at %s{path}, their listing at %s/files", filesPrefix, basePath)
}
