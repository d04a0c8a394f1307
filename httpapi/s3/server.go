package s3

import (
	"context"
	"io"
	"log/slog"
	"net/http"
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
	"tiercel/internal/data/mirror"
	"tiercel/internal/data/releases"
	"tiercel/messages"
)

// Region is the location of a bucket that was created without one. Requests may be signed for any region.
const Region = "us-east-1"

// Store is what this package needs of the node behind it. Errors are *model.Error.
type Store interface {
	releases.Store
	Put(ctx context.Context, req *model.PutRequest) (*messages.PutReply, error)
	// StatVersion returns the row of one version of a file, or not_found. 0 is the current version.
	StatVersion(ctx context.Context, tenant, path string, id uint64, withVolumes bool) (*messages.StatReply, error)
	ChangeBucket(ctx context.Context, change *messages.ChangeBucket) error
	SetVersioning(ctx context.Context, rule *messages.SetVersioning) error
	ChangeVersion(ctx context.Context, change *messages.ChangeVersion) (*messages.CommandResult, error)
	// Lifecycle returns the lifecycle rules whose prefix begins with this one.
	Lifecycle(ctx context.Context, tenant, prefix string) ([]*messages.LifecycleRule, error)
	SetLifecycle(ctx context.Context, set *messages.SetLifecycle) (removed int, err error)
	// EncodingRules returns the current encoding rules of a tenant.
	EncodingRules(ctx context.Context, tenant string) ([]*messages.EncodingRule, error)
	SetEncoding(ctx context.Context, set *messages.SetEncoding) (existed bool, err error)
	// CheckKey returns an error unless a tenant can encrypt with a key. "" is the default key.
	CheckKey(ctx context.Context, tenant, name string) error
	// Content reads the version that row describes from a byte on.
	Content(ctx context.Context, tenant, path string, row *messages.FileRow, from, length uint64) (io.ReadCloser, error)
	// Extents returns all extents of the version that row describes.
	Extents(ctx context.Context, tenant, path string, row *messages.FileRow) ([]*messages.Extent, error)
	ChangeMultipart(ctx context.Context, change *messages.ChangeMultipart) (*messages.CommandResult, error)
	// Compose joins parts into a file. No content is copied.
	Compose(ctx context.Context, compose *messages.ComposeFile) (*messages.CommandResult, error)
	Delete(ctx context.Context, tenant, path string, cond *messages.Conditions) (*messages.CommandResult, error)
	Cluster(ctx context.Context) (*messages.ClusterStatusReply, error)
	PlaceClass(ctx context.Context, path string, class model.Tier) (asked, placed model.Tier, err error)
	// TierOf returns the tier that a table gives a path.
	TierOf(rows []*messages.TierRow, path string) (tier model.Tier, reason string)
}

// Keys looks up credentials and principals.
type Keys interface {
	// HasPrincipal reports whether the policies of a tenant can name a principal.
	HasPrincipal(tenant, name string) bool
	// Key returns the secret key and the principal of an access key. Its errors are unauthenticated or unavailable.
	Key(access string, now time.Time) (secret string, who *model.Principal, err error)
}

// Config is what New needs.
type Config struct {
	Store    Store
	Keys     Keys
	Sessions *sts.Sessions
	Domain   string // buckets are also its subdomains; empty: only paths name buckets
	Log      *slog.Logger
	// Buckets is shared with the node's other interfaces. If it is nil, New creates one.
	Buckets *BucketCache
	Leases  *releases.Leases // shared with the hub
	Mirror  *mirror.Mirror   // may be nil
	// Refused, if not nil, is called for each request that fails authentication or authorization.
	Refused func(who *model.Principal, a api.AuditRecord)
	// Audit, if not nil, is called concurrently for each other record. who is nil for an unsigned request.
	Audit func(who *model.Principal, a api.AuditRecord)
	// AdmitAudit, if not nil, is called before a change or a watched access. An error rejects the request.
	AdmitAudit func(who *model.Principal, a api.AuditRecord) error
	// WithAuthor, if not nil, returns a context whose changes the catalog records in the name of a request.
	WithAuthor func(ctx context.Context, who *model.Principal, a api.AuditRecord) context.Context
	// Watched, if not nil, returns the actions that are audited on a path, or on the tree that begins with it.
	Watched func(tenant, path string, tree bool) model.Actions
}

// Server answers S3 requests. It implements pipeline.Protocol.
type Server struct {
	Config
	router       *router.Router
	subresources map[string]bool // the query parameters that select an operation
	verifier     signature.Verifier
	actions      actionNames
	sts          *sts.Handler
}

// New returns the server for all S3 requests.
func New(cfg Config) *Server {
	if cfg.Buckets == nil {
		cfg.Buckets = NewBucketCache(cfg.Store)
	}
	s := &Server{Config: cfg}
	s.addRoutes(operations())
	s.verifier.Subresource = func(name string) bool { return s.subresources[name] }
	s.verifier.Secret = func(access, token string, now time.Time) (string, error) {
		c, err := s.credential(access, token, now)
		return c.secret, keyError(access, err)
	}
	s.sts = sts.NewHandler(cfg.Sessions, policy.Vocabulary{
		BucketActions: append([]string{"s3:ListAllMyBuckets"}, s.actions.bucket...), ObjectActions: s.actions.object,
	})
	return s
}

// Serve implements pipeline.Protocol.
func (s *Server) Serve(ctx *fasthttp.RequestCtx, front pipeline.Request) {
	r := s.newRequest(ctx, front)
	defer r.release()
	err := r.parse()
	if sts.Matches(&r.wire) {
		r.reportSTS(s.sts.Serve(&r.wire, front, &ctx.Response))
		return
	}
	if err == nil {
		err = r.check()
	}
	if err == nil {
		err = r.openBody()
	}
	if err == nil {
		err = r.beginAudit()
	}
	if err == nil {
		err = r.op.serve(r)
		r.auditRequest(err)
	}
	r.finish(err)
}

// Expect implements pipeline.Protocol. Forms and STS requests pass, because their authentication needs the body.
func (s *Server) Expect(ctx *fasthttp.RequestCtx, front pipeline.Request) bool {
	r := s.newRequest(ctx, front)
	defer r.release()
	err := r.parse()
	if sts.Matches(&r.wire) {
		return true
	}
	if err == nil && r.op.body != bodyForm {
		err = r.check()
	}
	if err != nil {
		r.finish(err)
	}
	return err == nil
}

// Reject implements pipeline.Protocol.
func (*Server) Reject(response *fasthttp.Response, requestID string, err error) {
	e := s3err.From(err)
	response.SetStatusCode(e.Status)
	response.Header.Set("x-amz-request-id", requestID)
	response.Header.SetContentType("application/xml")
	response.SetBody(e.XML(requestID))
}

// check authenticates, admits and authorizes a request. It is admitted before the bucket's policy is read, because that
// read is already work for the store.
func (r *request) check() error {
	if r.op.access == preflight {
		return nil
	}
	if err := r.authenticate(); err != nil {
		return err
	}
	if err := r.front.Admit(r.Caller); err != nil {
		return err
	}
	r.ctx = r.front.Context() // it now has the principal
	if err := r.locateTarget(); err != nil {
		return err
	}
	if err := r.authorize(); err != nil {
		return err
	}
	return r.enter(r.address, reads(r.method))
}

// finish completes the response, which is an error response unless err is nil.
func (r *request) finish(err error) {
	if r.http.Request.Header.Peek("Origin") != nil && r.method != http.MethodOptions {
		r.addCORSHeaders()
	}
	if err == nil {
		r.setHeader("x-amz-request-id", r.front.ID())
		return
	}
	r.Reject(&r.http.Response, r.front.ID(), r.report(r.object, err))
}
