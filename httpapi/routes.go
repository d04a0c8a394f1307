package httpapi

import (
	"bytes"
	"slices"
	"strings"

	"github.com/fasthttp/router"
	"github.com/valyala/fasthttp"

	"tiercel/cluster/model"
	"tiercel/httpapi/admin"
	"tiercel/httpapi/audit"
	"tiercel/httpapi/batch"
	"tiercel/httpapi/credentials"
	"tiercel/httpapi/feeds"
	"tiercel/httpapi/files"
	"tiercel/httpapi/hub"
	"tiercel/httpapi/links"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/registry"
	"tiercel/httpapi/render"
	"tiercel/httpapi/request"
	"tiercel/httpapi/scrape"
	"tiercel/httpapi/uploads"
)

// declaration says what is served at a path, and who may call it.
type declaration struct {
	method, path  string
	needs         request.Need
	serve, expect func(*request.Call) error // as in request.Route
}

// storageRoutes lists the routes below BasePath. The OpenAPI document says the same, and a test compares the two. The
// router wants /files before /files/{path:*}.
//
// A path ends with the query parameters that the route takes. The handler finds them in Call.Params; all others are
// refused. With "?*" the handler reads the query itself.
//
// The Need is only a first check: one of its actions, on some path, is enough. The handler then authorizes each path.
// NeedLookup also admits callers who may only write, because clients look files up before they write them.
func storageRoutes() []declaration {
	json := (*request.Call).ExpectJSON
	return append([]declaration{
		{"GET", "/files?prefix&delimiter&limit&cursor&release", request.NeedLookup, files.List, nil},
		{"PUT", "/files/{path:*}?*", request.NeedWrite, files.Put, files.ExpectPut},
		{"GET", "/files/{path:*}?*", request.NeedRead, files.Get, nil},
		{"HEAD", "/files/{path:*}?*", request.NeedRead, files.Get, nil},
		{"DELETE", "/files/{path:*}?version&bypass_governance", request.NeedWrite, files.Delete, nil},
		{"POST", "/move", request.NeedWrite, files.Move, json},
		// POST for its form; it changes nothing
		{"POST", "/download?path&version&release", request.NeedForm, files.Download, nil},
		{"POST", "/copy", request.NeedWrite, files.Copy, json},
		{"POST", "/retier", request.NeedWrite, files.Retier, json},
		{"GET", "/buckets?limit&cursor", request.NeedLookup, files.ListBuckets, nil},
		{"POST", "/buckets", request.NeedWrite, files.CreateBucket, json},
		{"GET", "/versions?path&prefix&delimiter&at&limit&cursor", request.NeedRead, files.ListVersions, nil},
		{"POST", "/rollback", request.NeedWrite, files.RollBack, json},
		{"GET", "/versioning", request.NeedRead, files.ListVersioning, nil},
		{"PUT", "/versioning", request.NeedWrite, files.ChangeVersioning, json},
		{"PUT", "/lock?bypass_governance", request.NeedWrite, files.ChangeLock, json},
		{"GET", "/releases?directory&address", request.NeedRead, files.ListReleases, nil},
		{"POST", "/releases", request.NeedWrite, files.Publish, json},
		{"DELETE", "/releases?directory&name", request.NeedWrite, files.DeleteRelease, nil},
		{"POST", "/releases/activate", request.NeedWrite, files.Activate, json},
		{"POST", "/releases/keep", request.NeedWrite, files.KeepRelease, json},
		{"POST", "/releases/tags", request.NeedWrite, files.TagRelease, json},
		{"DELETE", "/releases/tags?directory&tag", request.NeedWrite, files.UntagRelease, nil},
		{"POST", "/releases/branches", request.NeedWrite, files.SetBranch, json},
		{"DELETE", "/releases/branches?directory&branch", request.NeedWrite, files.DeleteBranch, nil},
		{"GET", "/releases/diff?directory&from&to", request.NeedRead, files.DiffReleases, nil},
		{"GET", "/releases/image?directory&name", request.NeedRead, registry.ShowImage, nil},
		{"POST", "/releases/image", request.NeedRead, registry.RequestImage, json}, // as a first pull does
		{"GET", "/releases/staging", request.NeedWrite, files.ListStagings, nil},
		{"POST", "/releases/staging", request.NeedWrite, files.Stage, json},
		{"DELETE", "/releases/staging?path", request.NeedWrite, files.Discard, nil},
		{"POST", "/releases/leases", request.NeedRead, files.Lease, json}, // a lease is part of a download
		{"DELETE", "/releases/leases?directory&id&lease", request.NeedRead, files.EndLease, nil},
		{"GET", "/lifecycle?prefix", request.NeedRead, files.ListLifecycle, nil},
		{"PUT", "/lifecycle?dry_run", request.NeedWrite, files.SetLifecycle, json},
		{"DELETE", "/lifecycle?prefix&dry_run", request.NeedWrite, files.RemoveLifecycle, json},
		{"GET", "/encoding?prefix", request.NeedRead, files.ListEncoding, nil},
		{"PUT", "/encoding?dry_run", request.NeedWrite, files.SetEncoding, json},
		{"DELETE", "/encoding?prefix&dry_run", request.NeedWrite, files.RemoveEncoding, json},
		{"GET", "/feeds?prefix", request.NeedRead, feeds.List, nil},
		{"PUT", "/feeds", request.NeedWrite, feeds.Set, json},
		{"DELETE", "/feeds?prefix", request.NeedWrite, feeds.Remove, nil},
		{"GET", "/changes?prefix&after&wait&limit", request.NeedRead, feeds.Changes, nil},
		{"POST", "/uploads?path", request.NeedWrite, uploads.Begin, nil},
		{"GET", "/uploads?cursor", request.NeedRead, uploads.List, nil},
		{"GET", "/uploads/{id}", request.NeedRead, uploads.Show, nil},
		{"PUT", "/uploads/{id}?part", request.NeedWrite, uploads.PutPart, uploads.ExpectPart},
		{"DELETE", "/uploads/{id}", request.NeedWrite, uploads.Abort, nil},
		{"POST", "/uploads/{id}/complete", request.NeedWrite, uploads.Complete, json},
		{"POST", "/batch/stat?*", request.NeedLookup, batch.Stat, nil},
		{"POST", "/batch?*", request.NeedWrite, batch.Post, batch.Expect},
		{"POST", "/batch/read?*", request.NeedRead, batch.Read, nil}, // POST for its list of paths; it changes nothing
	}, clusterRoutes()...)
}

// clusterRoutes lists the routes below BasePath that are not about files. Those that list the files of all tenants
// need an admin.
func clusterRoutes() []declaration {
	json := (*request.Call).ExpectJSON
	return []declaration{
		{"GET", "/cluster/status", request.NeedWatch, admin.Status, nil},
		{"GET", "/cluster/events?after&limit", request.NeedWatch, admin.ListEvents, nil},
		{"GET", "/cluster/actors", request.NeedWatch, admin.ListActors, nil},
		{"GET", "/cluster/history?range", request.NeedWatch, admin.ShowHistory, nil},
		{"GET", "/cluster/workers", request.NeedWatch, admin.ListWorkers, nil},
		{"GET", "/cluster/workers/{id}", request.NeedWatch, admin.ShowWorker, nil},
		{"DELETE", "/cluster/workers/{id}?force&risk_quorum", request.NeedManage, admin.RemoveWorker, nil},
		{"GET", "/cluster/master", request.NeedWatch, admin.ShowMaster, nil},
		{"POST", "/cluster/master/promote", request.NeedManage, admin.Promote, json},
		{"POST", "/cluster/init", request.NeedManage, admin.InitCluster, nil},
		{"POST", "/cluster/upgrade/finalize", request.NeedManage, admin.FinalizeUpgrade, nil},
		{"POST", "/cluster/storm-brake/release", request.NeedManage, admin.ReleaseBrake, nil},
		{"POST", "/cluster/workers/{id}/drain?dry_run", request.NeedManage, admin.StartDrain, nil},
		{"DELETE", "/cluster/workers/{id}/drain", request.NeedManage, admin.CancelDrain, nil},
		{"POST", "/cluster/workers/{id}/disks", request.NeedManage, admin.AddDisk, json},
		{"DELETE", "/cluster/disks/{id}?force", request.NeedManage, admin.RemoveDisk, nil},
		{"POST", "/cluster/disks/{id}/drain?dry_run", request.NeedManage, admin.StartDiskDrain, nil},
		{"DELETE", "/cluster/disks/{id}/drain", request.NeedManage, admin.CancelDiskDrain, nil},
		{"POST", "/cluster/hosts/{id}/drain?dry_run", request.NeedManage, admin.StartHostDrain, nil},
		{"DELETE", "/cluster/hosts/{id}/drain", request.NeedManage, admin.CancelHostDrain, nil},
		{"GET", "/cluster/maintenance", request.NeedWatch, admin.ListMaintenance, nil},
		{"POST", "/cluster/hosts/{id}/maintenance", request.NeedManage, admin.StartMaintenance, json},
		{"DELETE", "/cluster/hosts/{id}/maintenance", request.NeedManage, admin.EndMaintenance, nil},
		{"POST", "/cluster/rebalance", request.NeedManage, admin.StartRebalance, json},
		{"GET", "/cluster/rebalance", request.NeedWatch, admin.ListRebalances, nil},
		{"POST", "/cluster/scrub", request.NeedManage, admin.StartScrub, json},
		{"POST", "/cluster/rewrite", request.NeedManage, admin.StartRewrite, json},
		{"POST", "/cluster/sealing-key", request.NeedManage, admin.RotateSealingKey, nil},
		{"GET", "/cluster/jobs?kind&state", request.NeedWatch, admin.ListJobs, nil},
		{"GET", "/cluster/jobs/{id}", request.NeedWatch, admin.ShowJob, nil},
		{"POST", "/cluster/jobs/{id}/pause", request.NeedManage, admin.PauseJob, nil},
		{"POST", "/cluster/jobs/{id}/resume", request.NeedManage, admin.ResumeJob, nil},
		{"POST", "/cluster/jobs/{id}/cancel", request.NeedManage, admin.CancelJob, nil},
		{"GET", "/cluster/replication", request.NeedWatch, admin.ShowReplication, nil},
		{"GET", "/cluster/what-if?*", request.NeedWatch, admin.WhatIf, nil},
		{"GET", "/cluster/replication/files?state&tenant&limit&cursor", request.NeedManage, admin.ListAffected, nil},
		{"GET", "/cluster/placement/explain?path&size&tier&from", request.NeedRead, admin.ExplainPlacement, nil},
		{"GET", "/cluster/config", request.NeedWatch, admin.ShowConfig, nil},
		{"PUT", "/cluster/config", request.NeedManage, admin.ChangeConfig, json},
		{"GET", "/cluster/backup", request.NeedExport, admin.Backup, nil}, // it holds everything
		{"GET", "/cluster/backups", request.NeedWatch, admin.ListBackups, nil},
		{"DELETE", "/cluster/backups/{id}", request.NeedManage, admin.ReleaseBackup, nil},
		{"POST", "/cluster/backup-calls", request.NeedExport, links.ServeBackupCall, nil},
		{"GET", "/cluster/links", request.NeedWatch, links.Handler(links.Request.List), nil},
		{"POST", "/cluster/links?dry_run", request.NeedExport, links.Handler(links.Request.Add), json},
		{"GET", "/cluster/links/{name}", request.NeedWatch, links.Handler(links.Request.Show), nil},
		{"PUT", "/cluster/links/{name}", request.NeedExport, links.Handler(links.Request.Change), json},
		{"DELETE", "/cluster/links/{name}", request.NeedManage, links.Handler(links.Request.Remove), nil},
		{"POST", "/cluster/links/{name}/pause", request.NeedManage, links.Handler(links.Request.Pause), nil},
		{"POST", "/cluster/links/{name}/resume", request.NeedManage, links.Handler(links.Request.Resume), nil},
		{"POST", "/cluster/links/{name}/compare", request.NeedManage, links.Handler(links.Request.Compare), nil},
		{"POST", "/cluster/links/{name}/switch", request.NeedManage, links.Handler(links.Request.Switch), nil},
		{"POST", "/cluster/links/{name}/promote", request.NeedManage, links.Handler(links.Request.Promote), nil},
		{"GET", "/cluster/links/{name}/files?state&limit&cursor", request.NeedManage,
			links.Handler(links.Request.Files), nil},
		{"POST", "/cluster/link-calls", request.NeedLink, links.ServeCall, nil},
		{"GET", "/whoami?can&path", request.NeedIdentity, admin.Whoami, nil},
		{"GET", "/nodes", request.NeedToken, admin.ListNodes, nil},
		{"GET", "/tiers", request.NeedToken, admin.ListTiers, nil},
		{"GET", "/tiers/{id}/config", request.NeedToken, admin.ShowTier, nil},
		{"PUT", "/tiers/{id}/config", request.NeedManage, admin.ChangeTier, json},
		{"GET", "/audit?since&kind&tenant&principal&action&outcome&limit&cursor", request.NeedAdmin, audit.List, nil},
		{"GET", "/audit/rules?tenant", audit.NeedRules, audit.ListRules, nil},
		{"PUT", "/audit/rules?tenant", audit.NeedRules, audit.SetRule, json},
		{"DELETE", "/audit/rules?tenant&prefix", audit.NeedRules, audit.RemoveRule, nil},
		{"PUT", "/webhooks", feeds.NeedSetWebhook, feeds.SetWebhook, json},
		{"GET", "/webhooks", feeds.NeedWebhooks, feeds.ListWebhooks, nil},
		{"DELETE", "/webhooks?name", feeds.NeedWebhooks, feeds.RemoveWebhook, nil},
		{"GET", "/license", request.NeedWatch, admin.ShowLicense, nil},
		{"PUT", "/license", request.NeedManage, admin.InstallLicense, json},
		{"GET", "/quotas?tenant&limit&cursor", request.NeedToken, admin.ListQuotas, nil},
		{"POST", "/quotas", request.NeedManage, admin.ChangeQuota, json},
		{"POST", "/quotas/verify", request.NeedManage, admin.VerifyQuotas, json},
	}
}

// credentialRoutes lists the routes below BasePath that manage principals, tokens, keys and certificate authorities.
func credentialRoutes() []declaration {
	const page, one = "?tenant&cluster&name&limit&cursor", "/{name}?tenant&cluster"
	json := (*request.Call).ExpectJSON
	// Admins of a tenant manage its credentials. Personal ones need only a token, and their changes are audited, too.
	change := request.NeedTenantAdmin
	list := change
	list.Audited = false // the dashboard polls
	own := request.NeedToken
	own.Audited = true
	return []declaration{
		{"POST", "/cluster/join-tokens", request.NeedManage, credentials.CreateJoinToken, json},
		{"GET", "/cluster/join-tokens", request.NeedManage, credentials.ListJoinTokens, nil},
		{"DELETE", "/cluster/join-tokens/{name}", request.NeedManage, credentials.RevokeJoinToken, nil},
		{"GET", "/cluster/authorities", request.NeedManage, credentials.ShowAuthorities, nil},
		{"POST", "/cluster/authorities?force", request.NeedManage, credentials.RotateAuthority, nil},
		{"DELETE", "/cluster/authorities?force", request.NeedManage, credentials.WithdrawAuthorities, nil},
		{"GET", "/tokens" + page, list, credentials.Tokens.List, nil},
		{"POST", "/tokens", change, credentials.Tokens.Create, json},
		{"DELETE", "/tokens" + one, change, credentials.Tokens.Delete, nil},
		{"GET", "/keys" + page, list, credentials.Keys.List, nil},
		{"POST", "/keys", change, credentials.Keys.Create, json},
		{"DELETE", "/keys" + one, change, credentials.Keys.Delete, nil},
		{"GET", "/personal/credentials", request.NeedToken, credentials.ListPersonal, nil},
		{"POST", "/personal/tokens", own, credentials.Tokens.CreatePersonal, json},
		{"DELETE", "/personal/tokens/{name}", own, credentials.Tokens.DeletePersonal, nil},
		{"POST", "/personal/keys", own, credentials.Keys.CreatePersonal, json},
		{"DELETE", "/personal/keys/{name}", own, credentials.Keys.DeletePersonal, nil},
		{"POST", "/share-links", request.NeedRead, files.Share, json},
		{"GET", "/shared/{name}?*", request.NeedShare, files.SendShared, nil},
		{"HEAD", "/shared/{name}?*", request.NeedShare, files.SendShared, nil},
		{"GET", "/principals" + page, list, credentials.ListPrincipals, nil},
		{"PUT", "/principals/{name}", change, credentials.SetPrincipal, json},
		{"DELETE", "/principals" + one, change, credentials.Principals.Delete, nil},
		{"GET", "/issuers", request.NeedManage, credentials.ListIssuers, nil},
		{"PUT", "/issuers/{name}", request.NeedManage, credentials.SetIssuer, json},
		{"DELETE", "/issuers/{name}", request.NeedManage, credentials.DeleteIssuer, nil},
		{"GET", "/sign-in", request.NeedNothing, credentials.SignIn, nil},
		{"POST", "/access/resume", change, credentials.Resume, json},
		{"POST", "/access/revoke", change, credentials.Revoke, json},
	}
}

// otherRoutes lists the routes outside BasePath. The probes are open, because load balancers and service managers have
// no token. So is the page of the dashboard, which holds nothing of the cluster: it asks /cluster/status with the token
// that it is given. Metrics sum up all tenants, so they want a token that is bound to the cluster.
func (s *Server) otherRoutes() []declaration {
	return []declaration{
		{"GET", "/healthz", request.NeedNothing, admin.Health, nil},
		{"HEAD", "/healthz", request.NeedNothing, admin.Health, nil},
		{"GET", "/startedz", request.NeedNothing, admin.Started, nil},
		{"HEAD", "/startedz", request.NeedNothing, admin.Started, nil},
		{"GET", "/readyz", request.NeedNothing, admin.Ready, nil},
		{"HEAD", "/readyz", request.NeedNothing, admin.Ready, nil},
		{"GET", "/metrics", request.NeedMetrics, scrape.Handler(s.env, s.allMetrics), nil},
		{"GET", "/batch.proto", request.NeedToken, batch.Schema, nil},
		{"GET", "/openapi.json", request.NeedToken, serveOpenAPI, nil},
		{"GET", "/", request.NeedNothing, serveDashboard, nil},
	}
}

// hubMethods includes methods without a handler, so that the hub can reject them in the form that its clients show.
var hubMethods = []string{"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE"}

type hubRouteKey struct {
	method string
	class  hub.Class
}

// addHubRoutes registers the routes of the Hugging Face protocol, which the OpenAPI document does not describe.
func (s *Server) addHubRoutes(r *router.Router) {
	const pattern = hub.Prefix + "/{path:*}"
	serve := hub.New().Serve
	s.hubRoutes = map[hubRouteKey]*request.Route{}
	for _, method := range hubMethods {
		metrics := s.env.Meters.Route(request.PlainPattern(pattern), method)
		// The router cannot parse the hub's paths. One pattern takes them all, and routeOf picks the class.
		for _, class := range hub.Classes {
			s.hubRoutes[hubRouteKey{method, class}] = &request.Route{
				Method: method, Pattern: pattern, Needs: class.Needs, Audit: class.Audit, Metrics: metrics,
				Serve: serve, Expect: hub.Expect, AppendError: hub.AppendError, Credentials: class.Credentials,
			}
		}
		// A browser that opens the URL of a repository is redirected to the dashboard, and Git is told what to use
		// instead. Neither needs a token, because the response depends only on the URL.
		page := &request.Route{
			Method: method, Pattern: pattern, Needs: request.NeedNothing, Metrics: metrics, Serve: hub.Redirect,
		}
		git := &request.Route{
			Method: method, Pattern: pattern, Needs: request.NeedNothing, Metrics: metrics, Serve: hub.RejectGit,
		}
		r.Handle(method, pattern, s.env.Traced(request.PlainPattern(pattern), func(ctx *fasthttp.RequestCtx) {
			switch {
			case hub.IsGit(ctx):
				s.env.Serve(ctx, git)
			case hub.WantsPage(ctx):
				s.env.Serve(ctx, page)
			default:
				s.env.Serve(ctx, s.routeOf(method, ctx.URI().PathOriginal()))
			}
		}))
	}
}

// newRoute makes the route of a declaration. Without needs, only admins of the cluster may call it.
func (s *Server) newRoute(prefix string, d declaration) *request.Route {
	if d.needs == (request.Need{}) {
		d.needs = request.NeedManage
	}
	pattern, query, _ := strings.Cut(prefix+d.path, "?")
	// Routes outside BasePath, such as the probes, accept any query.
	if prefix == request.BasePath && query != "*" {
		known := strings.FieldsFunc(query, func(r rune) bool { return r == '&' })
		d.serve = withParams(known, d.serve)
		// expect is wrapped even if it is nil, so that a bad query is rejected before the client sends its body.
		d.expect = withParams(known, d.expect)
	}
	kind, _ := auditKind(d.method, pattern, d.needs)
	return &request.Route{
		Method: d.method, Pattern: pattern, Needs: d.needs, Audit: kind, Serve: d.serve, Expect: d.expect,
		Metrics: s.env.Meters.Route(request.PlainPattern(pattern), d.method), Revokes: revokes(d.method, pattern),
	}
}

// withParams returns a handler that decodes the query into Call.Params and then calls next, which may be nil.
func withParams(known []string, next func(*request.Call) error) func(*request.Call) error {
	return func(c *request.Call) (err error) {
		if c.Params, err = parse.StrictQuery(c.Query, known...); err != nil || next == nil {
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
	for _, d := range append(storageRoutes(), credentialRoutes()...) {
		s.routes = append(s.routes, s.newRoute(request.BasePath, d))
	}
	for _, d := range s.otherRoutes() {
		s.routes = append(s.routes, s.newRoute("", d))
	}
	for _, rt := range s.routes {
		handler := s.env.Handler(rt)
		if strings.HasPrefix(rt.Pattern, request.BasePath) {
			handler = s.env.Traced(request.PlainPattern(rt.Pattern), handler)
		}
		r.Handle(rt.Method, rt.Pattern, handler)
	}
	s.addHubRoutes(r)
	s.addRegistryRoutes(r)
	s.addPreflightRoutes(r, hub.Prefix+"/", registry.Prefix)
	r.NotFound = s.env.Handler(s.stray(request.NoRoute))
	r.MethodNotAllowed = s.env.Handler(s.stray(s.wrongMethod))
	return func(ctx *fasthttp.RequestCtx) {
		if isSignedForS3(ctx) { // such a client would take the dashboard at "/" for a list of buckets
			r.NotFound(ctx)
			return
		}
		r.Handler(ctx)
	}
}

// isSignedForS3 reports whether a request is from an S3 client, which has been given the wrong port.
func isSignedForS3(ctx *fasthttp.RequestCtx) bool {
	// The prefix covers both signature versions: "AWS " and "AWS4-HMAC-SHA256".
	return bytes.HasPrefix(ctx.Request.Header.Peek(fasthttp.HeaderAuthorization), []byte("AWS"))
}

// appendStrayError gives an S3 client the only form of error that it shows to its user.
func appendStrayError(c *request.Call, dst []byte, e *model.Error) []byte {
	if !isSignedForS3(c.HTTP) {
		return render.AppendError(dst, e, c.RequestID)
	}
	return append(dst, `<?xml version="1.0" encoding="UTF-8"?><Error><Code>InvalidRequest</Code><Message>`+
		`this is the port of the REST API and the dashboard; S3 has its own port, 8890 by default`+
		`</Message></Error>`...)
}

// stray returns the route for unmatched requests.
func (s *Server) stray(serve func(*request.Call) error) *request.Route {
	return &request.Route{
		Method: "any", Pattern: "unknown", Serve: serve, Metrics: s.env.Meters.Route("unknown", "any"),
		Needs: request.NeedToken, AppendError: appendStrayError,
	}
}

// routeOf returns the route of a request of the hub or the registry, or of one that waits for 100 Continue. A request
// without a route is let through to its 404.
func (s *Server) routeOf(method string, path []byte) *request.Route {
	if strings.HasPrefix(string(path), hub.Prefix+"/") && slices.Contains(hubMethods, method) {
		return s.hubRoutes[hubRouteKey{method, hub.ClassOf([]byte(method), path)}]
	}
	if routes := s.registryRoutes[method]; routes != nil && bytes.HasPrefix(path, []byte(registry.Prefix)) {
		return &routes[registry.ClassOf(method, path)]
	}
	for _, rt := range s.routes {
		if rt.Method == method && rt.Matches(path) {
			return rt
		}
	}
	return s.stray(request.NoRoute)
}

// wrongMethod answers for a path that is taken by other methods. The router's
// own Allow names OPTIONS, which is not among them.
func (s *Server) wrongMethod(c *request.Call) error {
	c.HTTP.Response.Header.Del("Allow")
	// The request has the prefix of the file routes, but no path of a file. That is its fault, not the method.
	if string(c.Path) == request.FilesPrefix {
		return request.ErrNoPath()
	}
	var methods []string
	for _, rt := range s.routes {
		if rt.Matches(c.Path) {
			methods = append(methods, rt.Method)
		}
	}
	allow := strings.Join(methods, ", ")
	c.HTTP.Response.Header.Set("Allow", allow)
	return model.Errorf(model.CodeMethodNotAllowed, "route request",
		"the method %s is not allowed here; allowed are %s",
		parse.Clip(string(c.HTTP.Method())), allow)
}
