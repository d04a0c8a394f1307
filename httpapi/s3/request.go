package s3

import (
	"context"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/valyala/fasthttp"
	"github.com/versity/versitygw/auth"
	"github.com/versity/versitygw/s3api/middlewares"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3err"
	"golang.org/x/net/http/httpguts"

	"tiercel/cluster/model"
)

// route selects an operation of a bucket or an object.
type route struct{ method, subresource string }

// bucketActions and objectActions list the operations that reach the library, each with its name in policies. The
// library ignores a subresource that it does not know: it would take DELETE /bucket?logging for DeleteBucket.
var bucketActions = map[route]auth.Action{
	{"HEAD", ""}:                 auth.ListBucketAction,
	{"GET", ""}:                  auth.ListBucketAction,
	{"PUT", ""}:                  auth.CreateBucketAction,
	{"DELETE", ""}:               auth.DeleteBucketAction,
	{"POST", ""}:                 auth.PutObjectAction,
	{"POST", "delete"}:           auth.DeleteObjectAction,
	{"GET", "acl"}:               auth.GetBucketAclAction,
	{"PUT", "acl"}:               auth.PutBucketAclAction,
	{"GET", "cors"}:              auth.GetBucketCorsAction,
	{"PUT", "cors"}:              auth.PutBucketCorsAction,
	{"DELETE", "cors"}:           auth.PutBucketCorsAction,
	{"GET", "lifecycle"}:         auth.GetLifecycleConfigurationAction,
	{"PUT", "lifecycle"}:         auth.PutLifecycleConfigurationAction,
	{"DELETE", "lifecycle"}:      auth.PutLifecycleConfigurationAction,
	{"GET", "location"}:          auth.GetBucketLocationAction,
	{"GET", "object-lock"}:       auth.GetBucketObjectLockConfigurationAction,
	{"GET", "ownershipControls"}: auth.GetBucketOwnershipControlsAction,
	{"GET", "policy"}:            auth.GetBucketPolicyAction,
	{"PUT", "policy"}:            auth.PutBucketPolicyAction,
	{"DELETE", "policy"}:         auth.DeleteBucketPolicyAction,
	{"GET", "policyStatus"}:      auth.GetBucketPolicyStatusAction,
	{"GET", "tagging"}:           auth.GetBucketTaggingAction,
	{"PUT", "tagging"}:           auth.PutBucketTaggingAction,
	{"DELETE", "tagging"}:        auth.PutBucketTaggingAction,
	{"GET", "uploads"}:           auth.ListBucketMultipartUploadsAction,
	{"GET", "versioning"}:        auth.GetBucketVersioningAction,
	{"PUT", "versioning"}:        auth.PutBucketVersioningAction,
	{"GET", "versions"}:          auth.ListBucketVersionsAction,
	{"GET", "website"}:           auth.GetBucketWebsiteAction,
}

var objectActions = map[route]auth.Action{
	{"HEAD", ""}:           auth.GetObjectAction,
	{"GET", ""}:            auth.GetObjectAction,
	{"PUT", ""}:            auth.PutObjectAction,
	{"DELETE", ""}:         auth.DeleteObjectAction,
	{"GET", "acl"}:         auth.GetObjectAclAction,
	{"PUT", "acl"}:         auth.PutObjectAclAction,
	{"GET", "attributes"}:  auth.GetObjectAttributesAction,
	{"GET", "legal-hold"}:  auth.GetObjectLegalHoldAction,
	{"GET", "retention"}:   auth.GetObjectRetentionAction,
	{"GET", "tagging"}:     auth.GetObjectTaggingAction,
	{"PUT", "tagging"}:     auth.PutObjectTaggingAction,
	{"DELETE", "tagging"}:  auth.DeleteObjectTaggingAction,
	{"POST", "uploads"}:    auth.PutObjectAction,
	{"GET", "uploadId"}:    auth.ListMultipartUploadPartsAction,
	{"PUT", "uploadId"}:    auth.PutObjectAction,
	{"POST", "uploadId"}:   auth.PutObjectAction,
	{"DELETE", "uploadId"}: auth.AbortMultipartUploadAction,
}

// versionActions has the actions that can name a version, and what policies call them then.
var versionActions = map[auth.Action]auth.Action{
	auth.GetObjectAction:           auth.GetObjectVersionAction,
	auth.DeleteObjectAction:        auth.DeleteObjectVersionAction,
	auth.GetObjectAttributesAction: auth.GetObjectVersionAttributesAction,
	auth.GetObjectTaggingAction:    auth.GetObjectVersionTaggingAction,
	auth.PutObjectTaggingAction:    auth.PutObjectVersionTaggingAction,
	auth.DeleteObjectTaggingAction: auth.DeleteObjectVersionTaggingAction,
}

// tenantParameter names the tenant of a request that has no key.
const tenantParameter = "tenant"

var (
	// commonParameters may come with any operation.
	commonParameters = []string{"", "x-id", tenantParameter}
	// listParameters are the parameters of lists. Clients also send them without a value.
	listParameters = []string{
		"prefix", "delimiter", "marker", "start-after", "continuation-token", "encoding-type",
		"fetch-owner", "list-type",
		"max-keys", "max-uploads", "key-marker", "upload-id-marker", "version-id-marker",
	}
	// unsupportedHeaders turn a PUT into an operation that does not exist here.
	unsupportedHeaders = []string{"x-amz-write-offset-bytes", "x-amz-rename-source"}
	// headersOnly begin the headers that a presigned URL must not move into its query, where they would be ignored.
	headersOnly = append([]string{
		"x-amz-copy-source", "x-amz-server-side-encryption", "x-amz-object-lock", "x-amz-grant",
	},
		unsupportedHeaders...)
)

// request describes a request. It is read before the library sees the request.
type request struct {
	route
	http        *fasthttp.RequestCtx
	bucket, key string      // empty for a request about the service, or about a bucket
	action      auth.Action // empty without a bucket, and for a preflight

	caller  *caller // set once the request is authorized
	granted bool    // the policy allows the request, whatever the caller's role is
	answer  []byte  // if not nil, the request has succeeded, and this replaces the library's response

	meta map[string]string // metadata from the query; the library sees only that in the original headers
}

type requestKey struct{}

// requestOf returns the request that the library calls the backend for.
func requestOf(ctx context.Context) *request {
	r, _ := ctx.Value(requestKey{}).(*request)
	return r
}

// readRequest finds the bucket and the key as the library will, and the operation.
func readRequest(ctx *fasthttp.RequestCtx, domain string) (*request, error) {
	path, err := url.PathUnescape(string(ctx.URI().PathOriginal()))
	if err != nil {
		return nil, s3err.GetAPIError(s3err.ErrInvalidURI)
	}
	path = hostBucket(ctx, domain) + path
	r := &request{http: ctx, route: route{method: string(ctx.Method())}}
	r.bucket, r.key, _ = strings.Cut(strings.TrimPrefix(path, "/"), "/")
	onlySlashes := r.key != "" && strings.Trim(r.key, "/") == "" // the library would take it for the bucket
	switch {
	case onlySlashes && r.reads():
		return nil, s3err.GetAPIError(s3err.ErrNoSuchKey)
	case onlySlashes || r.bucket == "" && r.key != "":
		return nil, model.Errorf(model.CodeInvalidArgument, "read request", "the path has an empty segment")
	case r.bucket == "" || ctx.IsOptions():
		return r, nil
	}
	return r, r.findAction()
}

// hostBucket returns "/" and the bucket that the host of a request names, or "".
func hostBucket(ctx *fasthttp.RequestCtx, domain string) string {
	if domain != "" {
		if bucket, _, found := strings.Cut(string(ctx.Host()), "."+domain); found && bucket != "" {
			return "/" + bucket
		}
	}
	return ""
}

// findAction sets the subresource and the action, or refuses an operation that does not exist here.
func (r *request) findAction() error {
	if source := r.header("X-Amz-Copy-Source"); source != "" && r.method != "PUT" && r.query("uploadId") != "" {
		return s3err.GetInvalidArgumentErr(s3err.InvalidArgCopySource, source)
	}
	actions, kind := bucketActions, s3err.ResourceTypeBucket
	if r.key != "" {
		actions, kind = objectActions, s3err.ResourceTypeObject
	}
	for name := range r.http.QueryArgs().All() {
		if len(name) == 0 || actions[route{r.method, string(name)}] == "" {
			continue
		}
		if r.subresource != "" {
			return model.Errorf(model.CodeInvalidArgument, "read request", "?%s conflicts with ?%s", name,
				r.subresource)
		}
		r.subresource = string(name)
	}
	r.action = actions[r.route]
	for name, value := range r.http.QueryArgs().All() {
		if !r.takes(string(name), len(value) > 0) {
			return notImplemented(r.method + " with ?" + url.QueryEscape(string(name)) +
				" is not supported; nothing was changed")
		}
	}
	for _, name := range unsupportedHeaders {
		if r.header(name) != "" {
			return notImplemented("the header " + name + " is not supported; nothing was changed")
		}
	}
	if r.action == "" {
		return s3err.GetMethodNotAllowedErr(r.method, kind, nil)
	}
	return r.checkEmptyValues()
}

// checkEmptyValues refuses a write with an empty version or source, as a script sends for an unset variable. The
// library would delete the current object, or replace it with an empty one.
func (r *request) checkEmptyValues() error {
	const source = "X-Amz-Copy-Source"
	switch {
	case !r.reads() && r.http.QueryArgs().Has("versionId") && r.query("versionId") == "":
		return s3err.GetInvalidArgumentErr(s3err.InvalidArgVersionId, "")
	case r.putsContent() && r.header(source) == "" && len(r.http.Request.Header.PeekAll(source)) > 0:
		return s3err.GetInvalidArgumentErr(s3err.InvalidArgCopySourceBucket, "")
	}
	return nil
}

// queryAttribute matches the attributes of an object that a presigned URL may have in its query.
var queryAttribute = regexp.MustCompile(`^(?i)x-amz-(meta-|(tagging|storage-class|website-redirect-location)$)`)

// takeQueryAttributes turns attributes in the query into headers and r.meta. It must run after the signature check.
func (r *request) takeQueryAttributes() error {
	if r.action != auth.PutObjectAction || r.isForm() { // the signature of a form does not cover its query
		return nil
	}
	for name, value := range r.http.QueryArgs().All() {
		if !queryAttribute.Match(name) || r.header(string(name)) != "" {
			continue
		}
		if !httpguts.ValidHeaderFieldName(string(name)) || !httpguts.ValidHeaderFieldValue(string(value)) {
			return model.Errorf(model.CodeInvalidArgument, "read request", "%q is not valid as a header", name)
		}
		if key, isMeta := strings.CutPrefix(strings.ToLower(string(name)), "x-amz-meta-"); isMeta {
			r.meta = with(r.meta, map[string]string{key: string(value)})
		} else {
			r.http.Request.Header.SetBytesKV(name, value)
		}
		if len(r.meta) > model.MaxMetaEntries {
			return model.Errorf(model.CodeInvalidArgument, "read request", "the query has too much metadata")
		}
	}
	return nil
}

// takes reports whether the operation may have a query parameter. Reads ignore most unknown ones, because links carry
// them to defeat caches. Writes ignore none.
func (r *request) takes(name string, hasValue bool) bool {
	switch {
	case name == r.subresource || slices.Contains(commonParameters, name):
		return true
	case r.reads() && r.key == "":
		return hasValue || slices.Contains(listParameters, name)
	case r.reads():
		return name != "torrent"
	case name == "versionId":
		return r.key != "" && versionActions[r.action] != ""
	case name == "partNumber":
		return r.key != "" && r.method == "PUT" // the library refuses it without uploadId
	}
	name = strings.ToLower(name)
	return strings.HasPrefix(name, "x-amz-") &&
		!slices.ContainsFunc(headersOnly, func(header string) bool { return strings.HasPrefix(name, header) })
}

func (r *request) header(name string) string { return string(r.http.Request.Header.Peek(name)) }
func (r *request) query(name string) string  { return string(r.http.QueryArgs().Peek(name)) }
func (r *request) reads() bool               { return r.method == "GET" || r.method == "HEAD" }
func (r *request) isForm() bool              { return r.route == route{"POST", ""} }

// form returns the fields of an HTML form once the library has read them; nil for other requests.
func (r *request) form() map[string]string {
	form, _ := r.http.Value(string(utils.ContextKeyObjectPostResult)).(middlewares.PostObjectResult)
	return form.Fields
}

// putsContent reports whether the request stores an object or a part, from its body or as a copy.
func (r *request) putsContent() bool { return r.method == "PUT" && r.action == auth.PutObjectAction }
