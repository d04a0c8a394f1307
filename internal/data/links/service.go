package links

import (
	"cmp"
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"tiercel/cluster/access/policy"
	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/internal/data/download"
	"tiercel/internal/data/multipart"
	"tiercel/internal/data/releases"
	"tiercel/internal/env"
	"tiercel/internal/trust/permit"
	"tiercel/messages"
)

// Site answers the calls of a link's driver for one cluster. An error is a *model.Error. A call ends with its context,
// and within a bounded time if the cluster does not answer.
type Site func(ctx context.Context, call *messages.LinkCall) (*messages.LinkAnswer, error)

// Cluster is this node's own cluster. *edge.Client implements it, and describes the methods.
type Cluster interface {
	ReadLink(
		ctx context.Context, ref *messages.LinkRef, query *messages.LinkQuery, asMaster bool,
	) (*messages.LinkPage, error)
	ChangeLink(ctx context.Context, change *messages.ChangeLink) (*messages.CommandResult, error)
	ReadAt(ctx context.Context, tenant, path string, row *messages.FileRow, from uint64, buf []byte) error
	PutGroup(ctx context.Context, puts []*messages.Put) ([]*messages.PutReply, error)
	multipart.Store
	releases.Store
}

// Config is what a Service needs.
type Config struct {
	Cluster Cluster
	Env     env.Env
	// Dial returns the other cluster of a link. It makes no call yet, and shares connections between its results.
	Dial func(*messages.LinkDial) (Site, error)
	Log  *slog.Logger
	// Audit, if not nil, gets each successful call that a driver makes to its own cluster.
	Audit func(*messages.LinkCall, *messages.LinkAnswer)
	// Uses records the reads of watched content, for the other cluster or for a driver.
	Uses permit.Log
	// Policies, if not nil, returns the bucket policies of a tenant by bucket. If it is nil, no guards apply either.
	Policies func(ctx context.Context, tenant string) (map[string]*policy.Policy, error)
	// PieceBytes is the most content that one call carries; 0: 4 MiB. The simulator's files are smaller.
	PieceBytes uint64
}

// Service is the part of a node that deals with links. It is safe for concurrent use.
type Service struct {
	cfg          Config
	opened       openFiles
	hashes       download.Hashes
	matches      matches
	lastVerified atomic.Value // a verifiedRelease
}

// New returns a service. The master supervises its sessions (package actors/master/link).
func New(cfg Config) *Service { return &Service{cfg: cfg} }

// Drive runs the sessions of a link, a second apart, until ctx ends.
func (s *Service) Drive(ctx context.Context, name string) {
	for s.cfg.Env.Sleep(ctx, time.Second) {
		_ = s.drive(ctx, name) // the link's status has the error
	}
}

// drive runs one session of a link, and records why it has ended.
func (s *Service) drive(ctx context.Context, name string) error {
	ref := &messages.LinkRef{Name: name}
	// The read fails unless this node is the master. Only the cluster that drives the link has a Dial.
	page, err := s.cfg.Cluster.ReadLink(ctx, ref, nil, true)
	if err != nil || page.Link.Dial == nil {
		return err
	}
	own, peer, err := s.ends(page.Link)
	if err == nil {
		err = (&session{Service: s, ends: [2]*end{own, peer}, row: page.Link}).run(ctx)
	}
	if err == nil || ctx.Err() != nil {
		return err
	}
	page, gone := s.cfg.Cluster.ReadLink(ctx, own.ref, nil, true)
	// Sessions are retried every second, so an error is recorded only if it has changed. After gone, the link was
	// removed, or this node is no longer the master, or cannot tell.
	if gone != nil || page.Link.Report.Error == reason(err) {
		return err
	}
	if page.Link.Report.Error == "" {
		s.cfg.Log.Warn("a link is interrupted; it is tried again every second", "link", name, "error", err)
	}
	_ = own.report(ctx, &messages.LinkReport{Error: reason(err)}) // otherwise the age of the report shows it
	return err
}

// reason returns the text of an error as it is kept in the catalog.
func reason(err error) string { return clip(messages.FromError(err).Message) }

func clip(text string) string {
	return model.Truncate(text, link.MaxReasonBytes)
}

// together runs n calls concurrently. The first error ends the others and is returned. It also fails if ctx has ended,
// because a call may then have stopped early.
func (s *Service) together(ctx context.Context, n int, call func(ctx context.Context, i int) error) error {
	err := env.All(ctx, s.cfg.Env, n, n, call)
	return cmp.Or(context.Cause(ctx), err)
}

func invalid(format string, args ...any) error {
	return model.Errorf(model.CodeInvalidArgument, "link", format, args...)
}

func conflict(format string, args ...any) error {
	return model.Errorf(model.CodeConflict, "link", format, args...)
}
