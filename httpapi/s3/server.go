package s3

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"io"
	"log/slog"
	"math"
	"reflect"
	"strings"
	"time"

	"github.com/gofiber/fiber/v3"
	"github.com/valyala/fasthttp"
	"github.com/versity/versitygw/auth"
	"github.com/versity/versitygw/backend"
	"github.com/versity/versitygw/s3api"
	"github.com/versity/versitygw/s3api/middlewares"
	"github.com/versity/versitygw/s3log"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// Region is the region that clients must sign for. It is their default.
const Region = "us-east-1"

// Store is what this package needs of the node behind it. Errors are *model.Error.
type Store interface {
	Put(ctx context.Context, req *model.PutRequest) (*messages.PutReply, error)
	// Stat returns the newest row of a file; not_found if there is none.
	Stat(ctx context.Context, tenant, path string, withVolumes bool) (*messages.StatReply, error)
	// StatVersion is Stat for one version; 0 is the current one.
	StatVersion(ctx context.Context, tenant, path string, id uint64, withVolumes bool) (*messages.StatReply, error)
	SetVersioning(ctx context.Context, rule *messages.SetVersioning) error
	ChangeVersion(ctx context.Context, change *messages.ChangeVersion) (*messages.CommandResult, error)
	// Lifecycle returns the lifecycle rules whose prefix begins with this one.
	Lifecycle(ctx context.Context, tenant, prefix string) ([]*messages.LifecycleRule, error)
	SetLifecycle(ctx context.Context, set *messages.SetLifecycle) (removed int, err error)
	// Content reads the version that row describes from a byte on.
	Content(ctx context.Context, tenant, path string, row *messages.FileRow, from, length uint64) (io.ReadCloser, error)
	// Extents returns all extents of the version that row describes.
	Extents(ctx context.Context, tenant, path string, row *messages.FileRow) ([]*messages.Extent, error)
	// Compose joins files into a new one and removes them. No content is copied.
	Compose(ctx context.Context, compose *messages.ComposeFile) (*messages.CommandResult, error)
	Delete(ctx context.Context, tenant, path string, cond *messages.Conditions) (*messages.CommandResult, error)
	List(ctx context.Context, req *messages.List) (*messages.ListReply, error)
	Cluster(ctx context.Context) (*messages.ClusterStatusReply, error)
	// TierOf returns the tier that a table gives a path.
	TierOf(rows []*messages.TierRow, path string) (tier model.Tier, reason string)
}

// Keys looks up the secret key and the principal of an access key. Its errors are unauthenticated.
type Keys interface {
	Key(access string, now time.Time) (secret string, who *model.Principal, err error)
}

// Config is what New needs.
type Config struct {
	Store  Store
	Keys   Keys
	Domain string // buckets are also its subdomains; empty: only paths name buckets
	Log    *slog.Logger
	// Refused, if not nil, is called for each request that fails authentication or authorization.
	Refused func(name, method, path, from, code string)
}

// New returns the handler for all S3 requests.
func New(cfg Config) (fasthttp.RequestHandler, error) {
	// The library requires a root account. Give it random keys that nobody knows.
	var secret [64]byte
	_, _ = rand.Read(secret[:]) // never fails (crypto/rand)
	root := middlewares.RootUserConfig{Access: hex.EncodeToString(secret[:32]), Secret: hex.EncodeToString(secret[32:])}
	options := []s3api.Option{
		s3api.WithQuiet(), s3api.WithKeepAlive(), s3api.WithDisableACL(), s3api.WithMpMaxParts(maxParts),
		s3api.WithConcurrencyLimiter(math.MaxInt32, math.MaxInt32), // httpapi has limits of its own
	}
	if cfg.Domain != "" {
		options = append(options, s3api.WithHostStyle(cfg.Domain))
	}
	f := &files{Config: cfg}
	server, err := s3api.New(f, root, Region, accounts{keys: cfg.Keys}, &refusals{f}, nil, nil, nil, options...)
	if err != nil {
		return nil, err
	}
	// The library only serves listeners of its own, which lack our limits on slow clients.
	app := reflect.ValueOf(server).Elem().FieldByName("app")
	if !app.IsValid() || app.Type() != reflect.TypeFor[*fiber.App]() {
		return nil, errors.New("the S3 library has no handler where it was expected")
	}
	library := (*fiber.App)(app.UnsafePointer()).Handler()
	return func(ctx *fasthttp.RequestCtx) {
		if err := f.serve(ctx, library); err != nil {
			Refuse(&ctx.Response, err)
			ctx.SetConnectionClose() // the body is not read
		}
	}, nil
}

// serve answers a request, mostly through the library, or returns why it does not.
func (f *files) serve(ctx *fasthttp.RequestCtx, library fasthttp.RequestHandler) error {
	if err := f.upgradeSignature(ctx); err != nil {
		f.audit(ctx, hostBucket(ctx, f.Domain)+string(ctx.Path()), err)
		return err
	}
	r, err := readRequest(ctx, f.Domain)
	if err != nil {
		return err
	}
	if err := r.checkBody(); err != nil {
		return err
	}
	ctx.SetUserValue(requestKey{}, r)
	if served, err := f.serveDirectly(r); served {
		return err
	}
	r.guardSignedChunks()
	if err := f.forms.hold(r, library); err != nil {
		return err
	}
	r.addCORSNamespace()
	if r.answer != nil {
		writeXML(&ctx.Response, fasthttp.StatusOK, r.answer)
		if ctx.IsDelete() {
			ctx.SetStatusCode(fasthttp.StatusNoContent)
		}
	}
	if ctx.Response.StatusCode() == fasthttp.StatusBadRequest {
		// A client that signed for another region learns ours, even from an answer to HEAD.
		ctx.Response.Header.Set("x-amz-bucket-region", Region)
	}
	return nil
}

// accounts shows our keys to the library. It lets all of them do everything: access.go decides what each may do.
type accounts struct {
	auth.IAMServiceSingle
	keys Keys
}

func (a accounts) GetUserAccount(access string) (auth.Account, error) {
	secret, _, err := a.keys.Key(access, time.Now())
	if err != nil {
		return auth.Account{}, auth.ErrNoSuchUser
	}
	return auth.Account{Access: access, Secret: secret, Role: auth.RoleAdmin}, nil
}

// ResolveAccounts accepts all principals of a policy. checkPolicy checks them, because it knows the tenant.
func (accounts) ResolveAccounts([]string) ([]string, error) { return nil, nil }

// audit reports err to Config.Refused if it is an authentication or authorization failure.
func (f *files) audit(ctx *fasthttp.RequestCtx, path string, err error) {
	if err == nil || f.Refused == nil {
		return
	}
	switch code := codeOf(err); code {
	case "AccessDenied", "InvalidAccessKeyId", "SignatureDoesNotMatch", "ExpiredToken", "RequestTimeTooSkewed":
		name := ""
		if _, who, err := f.Keys.Key(accessKey(ctx), time.Now()); err == nil {
			name = who.Name
		}
		path = strings.Clone(path[:min(len(path), model.MaxPathBytes)]) // it lies in a buffer of the request
		f.Refused(name, string(ctx.Method()), path, ctx.RemoteAddr().String(), code)
	}
}

// refusals passes the outcome of each request from the library to audit.
type refusals struct{ files *files }

func (r *refusals) Log(ctx fiber.Ctx, err error, _ []byte, _ s3log.LogMeta) {
	r.files.audit(ctx.RequestCtx(), ctx.Path(), err)
}

func (*refusals) HangUp() error   { return nil }
func (*refusals) Shutdown() error { return nil }

// files is the backend of the library.
type files struct {
	backend.BackendUnsupported
	Config
	records recordCache
	forms   formMemory
	signing signingKeys
}

// String names the backend.
func (*files) String() string { return "tiercel" }
