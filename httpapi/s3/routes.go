package s3

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/fasthttp/router"
	"github.com/valyala/fasthttp"

	"tiercel/httpapi/s3/s3err"
	"tiercel/httpapi/s3/signature"
)

// patterns has the router's pattern for each scope of a route.
var patterns = map[string]string{"service": "/", "bucket": "/{bucket}", "object": "/{bucket}/{key:*}"}

// selector chooses among the operations of one method and scope.
type selector struct {
	subresource string
	copies      bool
}

// actionNames lists the actions that a policy may name.
type actionNames struct{ bucket, object []string }

type requestKey struct{}

// addRoutes derives the router, the subresources and the names of actions from the table.
func (s *Server) addRoutes(table []operation) {
	s.router = router.New()
	s.subresources = make(map[string]bool)
	s.actions.object = []string{"s3:" + bypassGovernance} // no row of the table has this action
	groups := make(map[string]map[selector]*operation)
	for i := range table {
		op := &table[i]
		route, subresource, _ := strings.Cut(op.route, "?")
		method, scope, _ := strings.Cut(route, " ")
		if groups[route] == nil {
			group := make(map[selector]*operation)
			groups[route] = group
			// The router only finds the operations of a method and a scope. route then chooses among them by the query.
			s.router.Handle(method, patterns[scope], func(ctx *fasthttp.RequestCtx) {
				ctx.UserValue(requestKey{}).(*request).candidates = group
			})
		}
		groups[route][selector{subresource, op.access == copiesObject}] = op
		s.subresources[subresource] = subresource != ""
		names := &s.actions.bucket
		// DeleteObjects and PostObject are sent to a bucket, but their actions are about objects.
		if scope == "object" || op.access == eachKey || op.body == bodyForm {
			names = &s.actions.object
		}
		for _, action := range []string{op.action, op.versionAction} {
			if action != "" && !slices.Contains(*names, "s3:"+action) {
				*names = append(*names, "s3:"+action)
			}
		}
	}
}

// route finds the operation of a request, or rejects one that does not exist here.
func (r *request) route() error {
	path := r.wire.Path
	kind := "OBJECT"
	switch {
	case r.bucket == "":
		path = "/"
		kind = "SERVICE"
	case r.key == "":
		path = "/" + r.bucket
		kind = "BUCKET"
	case r.wire.HostBucket != "":
		path = "/" + r.bucket + path
	}
	if handler, _ := r.router.Lookup(r.method, path, nil); handler != nil {
		r.http.SetUserValue(requestKey{}, r)
		handler(r.http)
		r.http.RemoveUserValue(requestKey{})
	}
	var chosen selector
	for _, p := range r.query {
		// A parameter is a subresource only if it selects an operation of this method and scope. checkParams checks the
		// others.
		if p.Name == "" || isAmz(p.Name) || r.candidates[selector{p.Name, false}] == nil {
			continue
		}
		if chosen.subresource != "" && chosen.subresource != p.Name {
			return s3err.InvalidArgument(p.Name, p.Value, "?%s conflicts with ?%s", p.Name, chosen.subresource)
		}
		chosen.subresource = p.Name
	}
	source, copies := r.lookupField(fieldCopySource)
	if r.op = r.candidates[selector{chosen.subresource, copies}]; r.op == nil && copies {
		return s3err.InvalidArgument(fieldCopySource, source,
			"You can only specify a copy source header for copy requests.")
	}
	if err := r.checkParams(chosen.subresource); err != nil {
		return err
	}
	// A PUT to an upload without a part number is no operation.
	if chosen.subresource == "uploadId" && r.method == http.MethodPut && !r.hasParam("partNumber") {
		r.op = nil
		kind = "UPLOAD"
	}
	if r.op == nil {
		return s3err.MethodNotAllowed.With("Method", r.method).With("ResourceType", kind)
	}
	return nil
}

// listParams are the parameters of listings. Clients also send them without a value.
var listParams = []string{
	"prefix", "delimiter", "marker", "start-after", "continuation-token", "encoding-type", "fetch-owner", "list-type",
	"max-keys", "max-uploads", "key-marker", "upload-id-marker", "version-id-marker", "suffix",
}

// checkParams rejects a parameter that may select an operation that does not exist here: DELETE /bucket?unknown must
// not delete the bucket. Reads of objects ignore unknown parameters, because links carry them to defeat caches.
func (r *request) checkParams(subresource string) error {
	for _, p := range r.query {
		known := false
		switch name := p.Name; {
		// AWS SDKs add x-id, with the name of the operation.
		case isAmz(name), name == "" || name == subresource || name == "x-id" || name == paramTenant,
			signature.IsParam(name), r.method == http.MethodOptions:
			known = true
		case r.key == "" && reads(r.method):
			// A parameter that selects an operation, such as ?acl, has no value. Without this test, an unknown one
			// would get a listing of the bucket.
			known = p.Value != "" || slices.Contains(listParams, name)
		case r.method == http.MethodGet && name == "uploads":
			return s3err.InvalidRequest("Key is not expected for the GET method ?uploads subresource")
		case r.method == http.MethodGet && name == "versions":
			return s3err.InvalidRequest("There is no such thing as the ?versions sub-resource for a key")
		case reads(r.method):
			// ?torrent selects GetObjectTorrent, whose client must not get the content instead.
			known = name != "torrent"
		// A change that would ignore the version must be rejected, or it would apply to the current one.
		case name == "versionId":
			known = r.key != "" && r.op != nil && r.op.versionAction != ""
		case name == "partNumber" && r.method == http.MethodPut && r.key != "":
			if known = true; subresource != "uploadId" {
				return s3err.InvalidArgument(name, name,
					"This operation does not accept partNumber without uploadId")
			}
		case name == "id":
			// It names one configuration of a bucket's feature, as in ?inventory&id=NAME.
			known = r.key == "" && subresource != ""
		default: // presigned URLs of Signature Version 2 repeat these signed headers
			known = strings.EqualFold(name, "content-type") || strings.EqualFold(name, "content-md5")
		}
		if !known {
			return s3err.Unsupported("%s with ?%s is not supported; nothing was changed", r.method,
				url.QueryEscape(p.Name))
		}
	}
	return nil
}
