package sealing

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"strconv"
	"sync/atomic"
	"time"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/internal/env"
	"tiercel/messages"
)

const (
	maxKeys  = 64
	maxTries = 8 // of a change that conflicts with others
)

// Rows is the node's copy of the access table (internal/trust/identity).
type Rows interface {
	Last() *access.Table
	Table(now time.Time) (*access.Table, error)
	Refresh(ctx context.Context) (*access.Table, error)
	Change(ctx context.Context, change *messages.ChangeAccess) error
}

// Cluster reaches the other nodes (internal/data/edge).
type Cluster interface {
	Cluster(ctx context.Context) (*messages.ClusterStatusReply, error)
	CallNode(ctx context.Context, node model.NodeID, service string, request []byte) ([]byte, error)
}

// Config is what a Sealer needs.
type Config struct {
	DataDir string
	Keyring model.Keys
	Rows    Rows
	Cluster Cluster
	Env     env.Env
	Log     *slog.Logger
	Master  func() bool // reports whether this node is the master
}

// Sealer is safe for concurrent use.
type Sealer struct {
	cfg      Config
	file     keyFile
	turn     chan struct{} // is empty while a key is created or spread
	durable  atomic.Uint64 // id of the last key that was spread
	warnings atomic.Pointer[[]*messages.Warning]

	unusedSince map[uint64]time.Time // of keys; it belongs to Maintain
}

// New reads the node's keys. It creates none.
func New(cfg Config) (*Sealer, error) {
	keys, _, err := readFile(cfg.DataDir)
	if err != nil {
		return nil, err
	}
	s := &Sealer{cfg: cfg, file: keyFile{dir: cfg.DataDir}, turn: make(chan struct{}, 1)}
	s.turn <- struct{}{}
	s.file.keys.Store(&keys)
	s.warnings.Store(new([]*messages.Warning))
	return s, nil
}

// OpenOffline is Open for a node without a network, which has kept the rows of the sealing keys.
func OpenOffline(
	dataDir string, ring model.Keys, rows []*messages.AccessRow, purpose string, sealed []byte,
) ([]byte, error) {
	s, err := New(Config{DataDir: dataDir, Keyring: ring})
	if err != nil {
		return nil, err
	}
	return s.open(access.TableOf(rows...), purpose, sealed)
}

// Open decrypts a value, and never blocks. It returns invalid_argument if the value is forged, has another purpose, or
// has ended with a rotation. It returns unavailable if this node lacks the key.
func (s *Sealer) Open(purpose string, sealed []byte) ([]byte, error) {
	table := s.cfg.Rows.Last()
	if table == nil {
		return nil, model.Errorf(model.CodeUnavailable, "unseal", "this node has not read the sealing keys yet")
	}
	return s.open(table, purpose, sealed)
}

// Unseal returns the secret of an S3 key, an authority or a webhook.
func (s *Sealer) Unseal(row *messages.AccessRow) ([]byte, error) {
	purpose, sealed := secretOf(row)
	return s.Open(purpose, *sealed)
}

func (s *Sealer) open(table *access.Table, purpose string, sealed []byte) ([]byte, error) {
	row := table.ByID(idOf(sealed))
	// A value that a client presents, such as a session token, must have the newest key. So a rotation ends all of
	// them.
	if row.GetSealingKey() == nil || (!stored(purpose) && row != newest(table)) {
		return nil, errInvalid
	}
	k, err := s.held(row)
	if err != nil {
		return nil, err
	}
	return k.open(purpose, sealed)
}

// held returns a key from the file or through the keyring.
func (s *Sealer) held(row *messages.AccessRow) (key, error) {
	if k, found := s.file.all()[row.Id]; found {
		return k, nil
	}
	if wrapperOf(row) != 0 {
		return unwrap(s.cfg.Keyring, row)
	}
	return key{}, model.Errorf(model.CodeUnavailable, "unseal", "this node lacks the sealing key %s; "+
		"'tiercel status' says whether it is lost", row.Name).With(model.DetailReason, model.ReasonKeyMissing)
}

// Seal encrypts a value for one purpose, with a key that a majority of the voters has on disk. It creates a key if
// there is none, or if the last one is lost.
func (s *Sealer) Seal(ctx context.Context, purpose string, plain []byte) ([]byte, error) {
	// The fast path takes the key from the leased table, without a call to the master. It is not for a value that will
	// be stored in a row: that table may still show a key that was replaced, and is deleted before the lease ends.
	if table, err := s.cfg.Rows.Table(s.cfg.Env.Now()); err == nil && !stored(purpose) {
		if row := newest(table); row != nil && row.Id == s.durable.Load() {
			if k, err := s.held(row); err == nil {
				return k.seal(purpose, plain), nil
			}
		}
	}
	k, err := s.current(ctx, false)
	if err != nil {
		return nil, err
	}
	return k.seal(purpose, plain), nil
}

// current returns the newest key once it is durable. It first creates a new one if replace is set, if there is none, or
// if the newest is lost. Secrets of a lost key stay unreadable, but new ones can then be sealed again.
func (s *Sealer) current(ctx context.Context, replace bool) (k key, err error) {
	err = s.retry(ctx, func(*access.Table) (err error) {
		if s.cfg.Env.Wait(ctx, s.turn) != nil {
			return model.Errorf(model.CodeDeadlineExceeded, "seal", "the sealing key is not ready yet")
		}
		defer func() { s.turn <- struct{}{} }()
		table := s.cfg.Rows.Last() // the previous turn may have changed it
		row := newest(table)
		if row != nil && !replace {
			k, err = s.obtain(ctx, row)
		}
		if row == nil || replace || errors.Is(err, errLost) {
			k, row, err = s.create(ctx, table)
		}
		if err != nil || s.durable.Load() == row.Id {
			return err
		}
		return s.spread(ctx, row)
	})
	return k, err
}

// retry calls try with a fresh table until it returns no conflict.
func (s *Sealer) retry(ctx context.Context, try func(*access.Table) error) error {
	for range maxTries {
		table, err := s.cfg.Rows.Refresh(ctx)
		if err == nil {
			err = try(table)
		}
		if model.CodeOf(err) != model.CodeConflict {
			return err
		}
	}
	return model.Errorf(model.CodeUnavailable, "seal", "keys or credentials keep changing; try again")
}

// create logs the next key. Concurrent creators choose the same name, so all but one get a conflict.
func (s *Sealer) create(ctx context.Context, table *access.Table) (k key, row *messages.AccessRow, err error) {
	if len(keyRows(table)) >= maxKeys {
		return k, nil, model.Errorf(model.CodeQuotaExceeded, "create a sealing key",
			"there are %d already; unused ones are deleted after %s", maxKeys, keepUnused)
	}
	_, _ = rand.Read(k[:]) // it never fails
	wrapper, err := s.wrapper(ctx)
	// Without a keyring, store the key before its row is logged. Otherwise a crash could leave a row whose key no node
	// has.
	if err == nil && wrapper.ID == 0 {
		err = s.file.add(k)
	}
	if err != nil {
		return k, nil, err
	}
	row = &messages.AccessRow{
		Name: namePrefix + strconv.Itoa(numberOf(newest(table))+1), Id: k.id(), Kind: k.row(wrapper),
		CreatedUnixMs: s.cfg.Env.Now().UnixMilli(),
	}
	err = s.cfg.Rows.Change(ctx, &messages.ChangeAccess{Put: []*messages.AccessRow{row}})
	// Only a conflict proves that the row was not logged. After any other error it may have been, so the key stays.
	if model.CodeOf(err) == model.CodeConflict {
		_ = s.file.remove(row.Id) // otherwise Maintain removes it
	}
	return k, row, err
}

// wrapper returns the active version of the keyring's default key. Its id is 0 if the cluster has none.
func (s *Sealer) wrapper(ctx context.Context) (model.Key, error) {
	wrapper, err := s.cfg.Keyring.Active(ctx, model.SystemTenant, "")
	// Only "there is no such key" means that the cluster has no keyring. If this node merely lacks the cluster's key,
	// the error is returned, so that no sealing key is stored in clear instead.
	if model.ReasonOf(err) == model.ReasonNoKey {
		return model.Key{}, nil
	}
	return wrapper, err
}
