package s3

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/fasthttp/router"
	"github.com/valyala/fasthttp"

	"tiercel/cluster/access/policy"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/pipeline"
	"tiercel/httpapi/s3/s3err"
	"tiercel/httpapi/s3/signature"
	"tiercel/httpapi/s3/sts"
	"tiercel/internal/data/changes"
	"tiercel/internal/data/mirror"
	"tiercel/internal/data/multipart"
	"tiercel/internal/data/releases"
	"tiercel/messages"
)

// Region is the location of a bucket that was created without one. Requests may be signed for any region.
const Region = "us-east-1"

// Store is what this package needs of the node behind it. Its errors are *model.Error. A row is the catalog's entry
// for one version of a file.
type Store interface {
	releases.Store
	multipart.Sharer

	// Put stores a file, or a part of an upload.
	Put(ctx context.Context, req *model.PutRequest) (*messages.PutReply, error)
	// StatVersion returns the row of one version of a file, or not_found. The id 0 stands for the current version.
	StatVersion(ctx context.Context, tenant, path string, id uint64, withVolumes bool) (*messages.StatReply, error)
	// Content reads length bytes of the version that row describes, beginning at the offset from.
	Content(ctx context.Context, tenant, path string, row *messages.FileRow, from, length uint64) (io.ReadCloser, error)
	// Extents returns all extents of the version that row describes.
	Extents(ctx context.Context, tenant, path string, row *messages.FileRow) ([]*messages.Extent, error)
	// Delete deletes the current version of a file, if the conditions hold.
	Delete(ctx context.Context, tenant, path string, cond *messages.Conditions) (*messages.CommandResult, error)
	// ChangeVersion acts on one version of a file: for example, it deletes or restores it, or sets its tags.
	ChangeVersion(ctx context.Context, change *messages.ChangeVersion) (*messages.CommandResult, error)

	// BeginMultipart begins a multipart upload, by default in the tier and with the encryption of its path. It returns
	// the attributes of the future file.
	BeginMultipart(ctx context.Context, begin *messages.ChangeMultipart) (*messages.FileRow, error)
	// ChangeMultipart changes a multipart upload: for example, it aborts it.
	ChangeMultipart(ctx context.Context, change *messages.ChangeMultipart) (*messages.CommandResult, error)
	// Compose joins the parts of an upload into a file. No content is copied.
	Compose(ctx context.Context, compose *messages.ComposeFile) (*messages.CommandResult, error)

	// ChangeBucket creates, replaces or deletes the catalog's entry for a bucket.
	ChangeBucket(ctx context.Context, change *messages.ChangeBucket) error
	// The other settings of a bucket are rules for a directory or a prefix, which the REST API can also set. Lifecycle
	// returns the rules whose own prefix begins with prefix. An encoding rule holds a bucket's default encryption.
	SetVersioning(ctx context.Context, rule *messages.SetVersioning) error
	Lifecycle(ctx context.Context, tenant, prefix string) ([]*messages.LifecycleRule, error)
	SetLifecycle(ctx context.Context, set *messages.SetLifecycle) (removed int, err error)
	EncodingRules(ctx context.Context, tenant string) ([]*messages.EncodingRule, error)
	SetEncoding(ctx context.Context, set *messages.SetEncoding) (existed bool, err error)
	// ChangeWebhooks replaces the notification rules of a bucket.
	ChangeWebhooks(ctx context.Context, change *messages.ChangeWebhooks) (*messages.CommandResult, error)
	// SetFeed creates the change feed from which a listener gets its events.
	SetFeed(ctx context.Context, set *messages.SetFeed) (*messages.CommandResult, error)

	// PlaceClass returns the Tier and the Placed of a model.PutRequest for an object that names a storage class.
	PlaceClass(ctx context.Context, path string, class model.Tier) (asked, placed model.Tier, err error)
}

// Changes reads change feeds. It is the node's *changes.Reader.
type Changes interface {
	Read(ctx context.Context, req changes.Request) (*messages.ChangesPage, error)
}

// Keys looks up credentials and principals.
type Keys interface {
	// HasPrincipal reports whether the policies of a tenant can name a principal.
	HasPrincipal(tenant, name string) bool
	// Key returns the secret key and the principal of an access key. Its errors are unauthenticated or unavailable.
	Key(access string, now time.Time) (secret string, who *model.Principal, err error)
}

// Config connects a Server to its node.
type Config struct {
	Store    Store
	Changes  Changes
	Keys     Keys
	Sessions *sts.Sessions // issues and resolves the temporary credentials of STS
	Domain   string        // a request may name its bucket as a subdomain of this; empty: only in its path
	Log      *slog.Logger
	// Buckets caches the buckets with their policies. It is shared with the node's other interfaces. If it is nil, New
	// creates one.
	Buckets *BucketCache
	Leases  *releases.Leases // the release leases that keep a release readable; shared with the hub
	Mirror  *mirror.Mirror   // explains why a file of a mirrored repository is missing; may be nil

	// The remaining fields connect the audit log. Each may be nil, and is called concurrently. who is nil for a
	// request that is unsigned, or has failed authentication.

	// Refused records a request that has failed authentication or authorization.
	Refused func(who *model.Principal, a api.AuditRecord)
	// Audit writes each other record.
	Audit func(who *model.Principal, a api.AuditRecord)
	// AdmitAudit is called before a change or a watched access. It returns an error if the audit log could not keep the
	// record, and the request is then rejected.
	AdmitAudit func(who *model.Principal, a api.AuditRecord) error
	// WithAuthor returns a context whose changes the catalog records in the name of a request.
	WithAuthor func(ctx context.Context, who *model.Principal, a api.AuditRecord) context.Context
	// Watched returns the actions that an audit rule covers on a path, or on the tree that begins with it.
	Watched func(tenant, path string, tree bool) model.Actions
}

// Server answers S3 requests, and the STS requests that arrive on the same port. It implements pipeline.Protocol: the
// node's HTTP server owns the connections and their limits, and passes each request with a pipeline.Request, through
// which the body is read and memory and a request slot are obtained.
type Server struct {
	Config
	verifier signature.Verifier
	sts      *sts.Handler

	largeDeletes atomic.Int32 // DeleteObjects in progress with more than parallelDeletes keys

	// addRoutes derives these from the table of operations.
	router       *router.Router
	subresources map[string]bool // the query parameters that select an operation, such as ?tagging
	actions      actionNames     // the actions that a bucket policy may name
}

// New returns the server for all S3 requests of a node.
func New(cfg Config) *Server {
	if cfg.Buckets == nil {
		cfg.Buckets = NewBucketCache(cfg.Store)
	}
	s := &Server{Config: cfg}
	s.addRoutes(operations())

	// Signature version 2 signs only those query parameters that select an operation, so it needs to know them.
	s.verifier.Subresource = func(name string) bool { return s.subresources[name] }
	s.verifier.Secret = func(accessKey, sessionToken string, now time.Time) (string, error) {
		c, err := s.credential(accessKey, sessionToken, now)
		return c.secret, keyError(accessKey, err) // it hides why a key is invalid
	}

	// The policy of an STS session can also name ListAllMyBuckets, which concerns no single bucket.
	s.sts = sts.NewHandler(cfg.Sessions, policy.Vocabulary{
		BucketActions: append([]string{"s3:ListAllMyBuckets"}, s.actions.bucket...),
		ObjectActions: s.actions.object,
	})
	return s
}

// Serve answers one request.
func (s *Server) Serve(ctx *fasthttp.RequestCtx, front pipeline.Request) {
	r := s.newRequest(ctx, front)
	defer r.release() // returns r to a pool, so nothing that outlives this call may refer to it

	// An STS request is a POST to "/", which is no S3 operation. Parsing it therefore fails, but only after it has
	// filled r.wire, the request as it is signed. So test for STS before the error.
	err := r.parse()
	if sts.Matches(&r.wire) {
		outcome := s.sts.Serve(&r.wire, front, &ctx.Response)
		r.reportSTS(outcome)
		return
	}
	if err == nil {
		err = r.run()
	}
	r.finish(err)
}

// run takes a parsed request through its remaining steps, and returns the error of the first that fails.
func (r *request) run() error {
	// Access comes first, so that a caller without rights cannot make the node read and hold a body. The
	// exceptions are a form, whose body has its signature, and a policy with a condition on the tags in the body.
	if err := r.checkAccess(); err != nil {
		return err
	}
	if err := r.openBody(); err != nil {
		return err
	}
	// An operation that must be audited runs only if the audit log can take its record.
	if err := r.beginAudit(); err != nil {
		return err
	}
	err := r.op.serve(r)
	r.auditRequest(err)
	return err
}

// Expect decides on a request with "Expect: 100-continue", before its client sends the body. It returns false after it
// has written a rejection. Otherwise Serve gets the request later, and checks it again from the beginning.
func (s *Server) Expect(ctx *fasthttp.RequestCtx, front pipeline.Request) bool {
	r := s.newRequest(ctx, front)
	defer r.release()

	// STS requests and HTML forms pass unchecked, because they cannot be authenticated without their body.
	err := r.parse()
	if sts.Matches(&r.wire) {
		return true
	}
	if err == nil && r.op.body != bodyForm {
		err = r.checkAccess()
	}
	if err != nil {
		r.finish(err)
		return false
	}
	return true
}

// Reject writes err as an S3 error response. The HTTP server also calls it for requests that never reach Serve.
func (*Server) Reject(response *fasthttp.Response, requestID string, err error) {
	e := s3err.From(err)
	response.SetStatusCode(e.Status)
	response.Header.Set("x-amz-request-id", requestID)
	response.Header.SetContentType("application/xml")
	response.SetBody(e.XML(requestID))
}

// checkAccess authenticates, admits and authorizes a request, in this order.
func (r *request) checkAccess() error {
	// A browser sends no credentials with a CORS preflight request, so it skips all three steps.
	if r.op.access == preflight {
		return nil
	}
	if err := r.authenticate(); err != nil {
		return err
	}

	// Admission gives the request one of the node's slots. It needs the caller, because the slots are shared fairly.
	// It precedes authorization, because reading a release or the bucket's policy is already work for the store.
	if err := r.front.Admit(r.Caller); err != nil {
		return err
	}
	r.ctx = r.front.Context() // the context now has the principal

	// A key such as acme/llm@v2/config.json may name a file of a release. Replace it by the file's real key first, so
	// that the grants and policies for that key apply. Otherwise the release would be a way around a Deny.
	if err := r.locateTarget(); err != nil {
		return err
	}
	if err := r.authorize(); err != nil {
		return err
	}
	// For such a key, reject a write, because a release is immutable, and take a release lease for a read. Both come
	// after authorization, so that a stranger neither learns of the release nor holds it.
	return r.enter(r.address, reads(r.method))
}

// finish completes the response. If err is not nil, it logs or audits the error, and writes the error response.
func (r *request) finish(err error) {
	// Errors get CORS headers, too, or the browser would hide them from its script. The handler of a preflight request
	// sets its own.
	if r.http.Request.Header.Peek("Origin") != nil && r.method != http.MethodOptions {
		r.addCORSHeaders()
	}
	if err != nil {
		r.Reject(&r.http.Response, r.front.ID(), r.report(r.object, err))
		return
	}
	r.setHeader("x-amz-request-id", r.front.ID())
}
