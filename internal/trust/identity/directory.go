package identity

import (
	"context"
	"crypto/rand"
	"sync/atomic"
	"time"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/cluster/warning"
	"tiercel/internal/env"
	"tiercel/messages"
)

// Cluster reads and changes the access table (internal/data/edge Client).
type Cluster interface {
	// ReadAccess is quorum-checked.
	ReadAccess(ctx context.Context, after uint64) (*messages.AccessPage, error)
	ChangeAccess(ctx context.Context, change *messages.ChangeAccess) error
}

// Config is what a Directory needs.
type Config struct {
	Cluster Cluster
	File    func() *access.Table // the current token file; nil: there is none
	Env     env.Env
	// FileStale, if not nil, reports whether the node has failed to follow a change of the token file.
	FileStale func() bool
}

// Bearer identifies another kind of bearer token. It returns nil and no error for a token that is not of its kind.
type Bearer = func(secret string, now time.Time) (*model.Principal, error)

// Directory is safe for concurrent use. Its hooks must be set before it identifies anybody.
type Directory struct {
	// Unseal decrypts the secret of an S3 key's row.
	Unseal func(*messages.AccessRow) ([]byte, error)

	cfg     Config
	bearers []Bearer
	current atomic.Pointer[leased]
	next    atomic.Pointer[round]
	unknown atomic.Int64 // callers that wait in TableSince
	pacer   pacer
}

// New returns a directory, which knows only the token file until Run has read the cluster's table.
func New(cfg Config) *Directory {
	d := &Directory{cfg: cfg}
	d.current.Store(&leased{changed: make(chan struct{})})
	d.next.Store(newRound())
	return d
}

// AddBearer adds a hook that Identify asks first.
func (d *Directory) AddBearer(b Bearer) { d.bearers = append(d.bearers, b) }

// File returns the content of the token file, or nil.
func (d *Directory) File() *access.Table {
	if d.cfg.File == nil {
		return nil
	}
	return d.cfg.File()
}

// checkFile returns unavailable while the credentials of File may have been revoked.
func (d *Directory) checkFile() error {
	if d.cfg.FileStale != nil && d.cfg.FileStale() {
		return model.Errorf(model.CodeUnavailable, "authenticate",
			"this node fails to reload its token file; use another node, and see this node's log")
	}
	return nil
}

// Identify returns the principal of a bearer token that was presented at now. It returns unauthenticated, or
// unavailable if this node cannot tell whether the token is valid.
func (d *Directory) Identify(secret string, now time.Time) (*model.Principal, error) {
	for _, bearer := range d.bearers {
		if who, err := bearer(secret, now); who != nil || err != nil {
			return who, err
		}
	}
	hash, err := access.HashOf(secret)
	if err != nil {
		return nil, model.Errorf(model.CodeUnauthenticated, "authenticate", "%s", err.(*model.Error).Message)
	}
	return d.Token(hash, now)
}

// Token is Identify for the hash of a token of the cluster or of the token file.
func (d *Directory) Token(hash access.Hash, now time.Time) (*model.Principal, error) {
	// The file comes first and needs no lease, so its tokens work without a quorum.
	if file := d.File(); file.HasToken(hash) {
		if err := d.checkFile(); err != nil {
			return nil, err
		}
		return file.Token(hash, now)
	}
	return d.find(now, func(t *access.Table) (*model.Principal, error) { return t.Token(hash, now) })
}

// Key returns the secret key and the principal of an access key. Its errors are those of Identify.
func (d *Directory) Key(accessKey string, now time.Time) (secret string, who *model.Principal, err error) {
	if file := d.File(); file.HasKey(accessKey) {
		if err := d.checkFile(); err != nil {
			return "", nil, err
		}
		return file.Key(accessKey, now)
	}
	who, err = d.find(now, func(t *access.Table) (who *model.Principal, err error) {
		secret, who, err = t.Key(accessKey, now)
		return who, err
	})
	return secret, who, err
}

// HasPrincipal reports whether the token file or the last table has a principal whose requests are about a tenant
// unless they name another.
func (d *Directory) HasPrincipal(tenant, name string) bool {
	// A principal of the whole cluster has no tenant, and its requests are about the default one.
	if tenant == model.DefaultTenant && d.HasPrincipal("", name) {
		return true
	}
	if last := d.Last(); last != nil && last.Principal(tenant, name) != nil {
		return true
	}
	file := d.File()
	return file != nil && file.HasEntryOf(tenant, name)
}

// find looks a credential up. Before it rejects one it refreshes the table, so that a new one works on all nodes.
func (d *Directory) find(now time.Time, in func(*access.Table) (*model.Principal, error)) (*model.Principal, error) {
	table, err := d.Table(now)
	if err != nil {
		return nil, err
	}
	// Only a rejection is checked again, with a table that was read after the request arrived at now.
	if who, err := in(table); err == nil || model.CodeOf(err) != model.CodeUnauthenticated {
		return who, err
	}
	if table, err = d.TableSince(now); err != nil {
		return nil, err
	}
	return in(table)
}

// Change logs a change, after drawing the ids of its new rows. It then waits until this node's table has it, unless the
// node loses the quorum at that moment.
func (d *Directory) Change(ctx context.Context, change *messages.ChangeAccess) (err error) {
	for _, row := range change.Put {
		if row.Id == 0 {
			if row.Id, err = access.NewID(rand.Reader); err != nil {
				return err
			}
		}
		if err := access.CheckRow(row); err != nil {
			return err
		}
	}
	if err := d.cfg.Cluster.ChangeAccess(ctx, change); err != nil {
		return err
	}
	_, _ = d.Refresh(ctx) // the change is committed, and the caller may have a secret to hand out
	return nil
}

// Ready returns why clients should use another node, or nil. A cluster without credentials needs no lease.
func (d *Directory) Ready() error {
	// Without a token, key or issuer in the cluster, only credentials that need no lease can work, such as those of the
	// token file. A node that has never read the table cannot know that, and is not ready.
	if last := d.Last(); last != nil && !last.HasClients() {
		return nil
	}
	_, err := d.valid()
	return err
}

// Warnings returns the warnings about the cluster's credentials.
func (d *Directory) Warnings() []*messages.Warning {
	last := d.Last()
	if last == nil || last.Suspended() == 0 {
		return nil
	}
	return []*messages.Warning{warning.AccessSuspended.Newf("%d credentials or issuers are suspended, because a "+
		"restore, a recovery or a takeover may have lost their revocation; review them and the grants of their "+
		"principals, then resume or revoke them", last.Suspended())}
}
