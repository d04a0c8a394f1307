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
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3err"
	"github.com/versity/versitygw/s3log"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// Region is what clients must sign for; they do so if nobody tells them otherwise.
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
	// Content reads the version that row describes from a byte on.
	Content(ctx context.Context, tenant, path string, row *messages.FileRow, from uint64) (io.Reader, error)
	// Compose makes a file of the content of others, which are gone then; nothing is copied.
	Compose(ctx context.Context, compose *messages.ComposeFile) (*messages.CommandResult, error)
	Delete(ctx context.Context, tenant, path string, cond *messages.Conditions) (*messages.CommandResult, error)
	List(ctx context.Context, req *messages.List) (*messages.ListReply, error)
	Cluster(ctx context.Context) (*messages.ClusterStatusReply, error)
	// TierOf returns the tier that a table gives a path.
	TierOf(rows []*messages.TierRow, path string) (tier model.Tier, reason string)
}

// Keys finds who signs with an access key, and the secret key that belongs to it. Its errors are unauthenticated.
type Keys interface {
	Key(access string, now time.Time) (secret string, who *model.Principal, err error)
}

// Config is what New needs.
type Config struct {
	Store  Store
	Keys   Keys
	Domain string // buckets are also its subdomains; empty: only paths name buckets
	Log    *slog.Logger
	// Refused is told of each request that is refused for who sent it; nil: nobody is.
	Refused func(name, method, path, from, code string)
}

// New returns what answers all requests.
func New(cfg Config) (fasthttp.RequestHandler, error) {
	// The library has an account that may do everything. Nobody knows its keys.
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
	server, err := s3api.New(&files{Config: cfg}, root, Region, accounts{keys: cfg.Keys}, &refusals{cfg}, nil, nil, nil, options...)
	if err != nil {
		return nil, err
	}
	// The library only serves listeners of its own, which lack our limits on slow clients.
	app := reflect.ValueOf(server).Elem().FieldByName("app")
	if !app.IsValid() || app.Type() != reflect.TypeFor[*fiber.App]() {
		return nil, errors.New("the S3 library has no handler where it was expected")
	}
	return bounded(cfg.Domain, (*fiber.App)(app.UnsafePointer()).Handler()), nil
}

// accounts shows our keys to the library. It lets all of them do everything: files judges what each may do.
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

// refusals tells of requests that were refused for who sent them.
type refusals struct{ Config }

func (r *refusals) Log(ctx fiber.Ctx, err error, _ []byte, _ s3log.LogMeta) {
	var refused s3err.S3Error
	if err == nil || r.Refused == nil || !errors.As(err, &refused) {
		return
	}
	switch code := refused.BaseError().Code; code {
	case "AccessDenied", "InvalidAccessKeyId", "SignatureDoesNotMatch", "ExpiredToken", "RequestTimeTooSkewed":
		name := ""
		if account, ok := utils.ContextKeyAccount.Get(ctx).(auth.Account); ok && account.Access != "" {
			if _, who, err := r.Keys.Key(account.Access, time.Now()); err == nil {
				name = who.Name
			}
		}
		r.Refused(name, ctx.Method(), strings.Clone(ctx.Path()), ctx.IP(), code) // the path lies in a buffer of the request
	}
}

func (*refusals) HangUp() error   { return nil }
func (*refusals) Shutdown() error { return nil }

// files is the backend of the library.
type files struct {
	backend.BackendUnsupported
	Config
	buckets bucketCache
}

// String names the backend.
func (*files) String() string { return "tiercel" }

// caller is who sent a request, and whose files it is about.
type caller struct {
	*files
	who    *model.Principal
	tenant string
}

// caller finds out who sent a request, and refuses what they may not do. The library has checked the signature.
func (f *files) caller(ctx context.Context, needs model.Role) (*caller, error) {
	account, _ := ctx.Value(string(utils.ContextKeyAccount)).(auth.Account)
	_, who, err := f.Keys.Key(account.Access, time.Now())
	if err != nil {
		return nil, s3err.GetInvalidAccessKeyIdErr(account.Access)
	}
	if !who.Role.Includes(needs) {
		return nil, model.Errorf(model.CodePermissionDenied, "authorize", "this needs the role %s; the key %q has %s", needs, who.Name, who.Role)
	}
	tenant, err := who.TenantFor("")
	return &caller{f, who, tenant}, err
}
