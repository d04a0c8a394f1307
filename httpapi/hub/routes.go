package hub

import (
	"slices"
	"strings"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/files"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
	"tiercel/internal/data/credit"
)

// Class says what a request needs before its handler runs, and how it is audited.
type Class struct {
	Needs  request.Need
	Audit  string // as in request.Route
	signed bool   // a ticket can take the place of the token
}

var (
	identifies = Class{Needs: request.NeedIdentity}
	searches   = Class{Needs: request.NeedRead}
	reads      = Class{Needs: request.NeedPublic}
	uploads    = Class{Needs: request.NeedWrite}
	transfers  = Class{Needs: request.NeedWrite, signed: true}
	changes    = Class{Needs: request.NeedWrite, Audit: api.AuditRoutine} // the catalog records the effects
	opens      = Class{Needs: request.NeedTenantAdmin, Audit: api.AuditChange}
	rejected   = Class{Needs: request.NeedToken}

	// Classes lists all results of ClassOf.
	Classes = []Class{identifies, searches, reads, uploads, transfers, changes, opens, rejected}
)

// route is one method of a resource. GET includes HEAD. The handler authorizes the paths that it touches.
type route struct {
	method string
	// resource is the segment that follows a repository. If it begins with "/", it is a whole path below Prefix.
	resource string
	class    Class
	serve    func(call) error
}

var routes []route

// init breaks the initialization cycle between the table and the handlers that parse targets.
func init() {
	routes = []route{
		{"GET", "/api/models", searches, call.sendList},
		{"GET", "/api/datasets", searches, call.sendList},
		{"GET", "resolve", reads, call.read},
		{"GET", "revision", reads, call.read},
		{"GET", "tree", reads, call.read},
		{"GET", "refs", reads, call.read},
		{"GET", "commits", reads, call.read},
		{"GET", "auth-check", reads, call.checkAccess},
		{"POST", "paths-info", reads, call.read},

		{"GET", "/api/whoami-v2", identifies, call.whoami},
		{"POST", "/api/validate-yaml", identifies, call.validateCard},
		{"POST", "/api/repos/create", changes, call.createRepo},
		{"DELETE", "/api/repos/delete", changes, call.deleteRepo},
		{"POST", "duplicate", changes, call.duplicateRepo},
		{"POST", "preupload", uploads, call.preupload},
		{"POST", batchResource, uploads, call.lfsBatch},
		{"PUT", lfsResource, transfers, call.putPart},
		{"POST", lfsResource, transfers, call.completeObject},
		{"GET", "xet-write-token", uploads, call.beginXet},
		{"GET", "xet", transfers, call.serveXet},
		{"POST", "xet", transfers, call.serveXet},
		{"POST", "commit", changes, call.commit},
		{"POST", "tag", changes, call.createTag},
		{"DELETE", "tag", changes, call.deleteTag},
		{"POST", "branch", changes, call.createBranch},
		{"DELETE", "branch", changes, call.deleteBranch},
		{"PUT", "settings", opens, call.changeSettings},

		{"POST", "discussions", rejected, unsupported("pull requests or discussions", "push to a branch")},
		{"POST", "super-squash", rejected, unsupported("squashing", "delete commits with 'tiercel release rm'")},
		{"POST", "/api/repos/move", rejected, unsupported("renaming of repositories", "push under the new name")},
	}
}

// Routes returns the method and the resource of each route, for the tests that try all of them.
func Routes() (all []string) {
	for _, r := range routes {
		all = append(all, r.method+" "+r.resource)
	}
	return all
}

// isResource reports whether some route has a resource.
func isResource(name string) bool {
	return slices.ContainsFunc(routes, func(r route) bool { return r.resource == name })
}

// findRoute returns the route and the target of a request. With an error, the route has only a class.
func findRoute(method, path []byte) (route, target, error) {
	t, err := parseTarget(string(path))
	if err != nil {
		return route{class: rejected}, t, err
	}
	if name, ok := strings.CutSuffix(t.repo, "/duplicate"); ok && t.resource == "revision" && string(method) == "POST" {
		t.repo = name
		t.resource = "duplicate" // only the method tells it from a repository of that name
	}
	if name, ok := strings.CutSuffix(t.repo, "/settings"); ok && t.resource == "revision" && string(method) == "PUT" {
		t.repo = name
		t.resource = "settings" // likewise, for a repository without an organization
	}
	for _, r := range routes {
		if r.resource == t.resource && (r.method == string(method) || (r.method == "GET" && string(method) == "HEAD")) {
			return r, t, nil
		}
	}
	return route{class: rejected}, t, model.Errorf(model.CodeMethodNotAllowed, "route request",
		"Tiercel does not support %s of %q", method, parse.Clip(string(path)))
}

// ClassOf returns the class of a request. path is as on the wire.
func ClassOf(method, path []byte) Class {
	r, _, _ := findRoute(method, path) // Serve reports the error
	return r.class
}

// Unreached returns the routes for files that none of some requests has. A request is a method and a path.
func Unreached(requests [][2]string) (names []string) {
	for _, r := range routes {
		if r.class.Needs.Paths() && !slices.ContainsFunc(requests, func(req [2]string) bool {
			found, _, _ := findRoute([]byte(req[0]), []byte(req[1])) // after an error, it equals no route
			return found.method == r.method && found.resource == r.resource
		}) {
			names = append(names, r.method+" "+r.resource)
		}
	}
	return names
}

// Serve answers a request below Prefix.
func (h *Hub) Serve(rc *request.Call) error {
	r, t, err := findRoute(rc.HTTP.Method(), rc.Path)
	if err != nil {
		return err
	}
	if err := checkURL(t, rc.Query); err != nil {
		return err
	}
	rc.HTTP.Response.Header.Set("Cache-Control", "no-store")
	memory := rc.Share(credit.Shared)
	defer memory.Close()
	return r.serve(call{Call: rc, memory: &memory, target: t, hub: h, releases: files.Releases(rc)})
}

// Expect rejects a request without a route before its body is sent.
func Expect(c *request.Call) error {
	_, _, err := findRoute(c.HTTP.Method(), c.Path)
	return err
}
