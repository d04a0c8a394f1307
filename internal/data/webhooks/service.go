package webhooks

import (
	"cmp"
	"context"
	"log/slog"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"tiercel/internal/data/changes"
	"tiercel/internal/env"
	"tiercel/messages"
)

const (
	// pollEvery is how soon a change of the subscriptions, or of the master, takes effect.
	pollEvery = time.Second
	// catalogTimeout limits a query or a command.
	catalogTimeout = 5 * time.Second
)

// Catalog is what a Service needs of its node (internal/data/edge).
type Catalog interface {
	messages.Querier
	ChangeWebhooks(ctx context.Context, change *messages.ChangeWebhooks) (*messages.CommandResult, error)
}

// Feeds reads changes (changes.Reader).
type Feeds interface {
	Read(ctx context.Context, req changes.Request) (*messages.ChangesPage, error)
}

// Config is what a Service needs.
type Config struct {
	Catalog Catalog
	Feeds   Feeds
	Sealer  Sealer
	Log     *slog.Logger
	// Connect is NewHTTPSender outside of tests. It must not block.
	Connect func(url, caPEM string) Sender
	// BucketEvents returns the bodies of the requests that a change causes for the subscription of a bucket. It must
	// return the same ones on every node. nil: there are none.
	BucketEvents func(sub *messages.Subscription, change *messages.Change) [][]byte
}

// Service delivers all subscriptions while its node is the master.
type Service struct {
	cfg              Config
	status           atomic.Pointer[snapshot]
	accepted, failed atomic.Uint64 // requests
}

// New returns a service that does nothing until Run is called.
func New(cfg Config) *Service {
	s := &Service{cfg: cfg}
	s.status.Store(&snapshot{})
	return s
}

// running is the goroutine of a delivery.
type running struct {
	key    deliveryKey
	cancel func()
	ended  atomic.Bool
}

// deliveryKey has all that a delivery depends on. It is restarted if any of that changes, which also ends its backoff.
type deliveryKey struct {
	subscription, term, targetVersion, rulesVersion, endsAfter uint64
}

// Run delivers until ctx ends.
func (s *Service) Run(ctx context.Context, e env.Env) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer s.status.Store(&snapshot{})
	log := newProgressLog(s.cfg.Catalog, e)
	e.Go(func() { log.run(ctx) })
	var all []*running
	for ok := true; ok; ok = e.Sleep(ctx, pollEvery) {
		page := s.poll(ctx, e)
		s.status.Store(statusOf(page.GetSubscriptions(), e.Now()))
		all = s.reconcile(ctx, e, log, page, all)
	}
	return nil
}

// poll returns all subscriptions. It returns nil unless a quorum confirms that this node is the master.
func (s *Service) poll(ctx context.Context, e env.Env) *messages.SubscriptionsPage {
	ctx, cancel := e.Timeout(ctx, catalogTimeout)
	defer cancel()
	page, _ := messages.AskAll(ctx, s.cfg.Catalog, "", &messages.SubscriptionsQuery{AsMaster: true})
	return page
}

// reconcile stops and starts deliveries so that they match a page, which may be nil. It never waits for one.
func (s *Service) reconcile(
	ctx context.Context, e env.Env, log *progressLog, page *messages.SubscriptionsPage, all []*running,
) []*running {
	all = slices.DeleteFunc(all, func(r *running) bool { return r.ended.Load() })
	// A subscription gets its next delivery only after the previous one has ended, so its requests never overlap.
	busy := map[uint64]bool{}
	for _, r := range all {
		busy[r.key.subscription] = true
	}
	targets := map[[2]string]*messages.AccessRow{}
	for _, row := range page.GetTargets() {
		targets[[2]string{row.Tenant, row.Name}] = row
	}
	wanted := map[deliveryKey]bool{}
	for _, sub := range firstInLine(page.GetSubscriptions()) {
		target := targets[[2]string{sub.Tenant, sub.Row.Target}]
		key := deliveryKey{sub.Row.Id, page.Term, target.GetVersion(), sub.Row.RulesVersion, sub.Row.EndsAfter}
		wanted[key] = true
		if busy[key.subscription] || target == nil {
			continue
		}
		ctx, cancel := context.WithCancel(ctx)
		r := &running{key: key, cancel: cancel}
		all = append(all, r)
		d := newDelivery(s, e, log, page.Term, sub, target)
		e.Go(func() {
			defer r.ended.Store(true)
			defer cancel()
			d.run(ctx)
		})
	}
	for _, r := range all {
		if !wanted[r.key] {
			r.cancel()
		}
	}
	return all
}

// firstInLine omits each subscription that follows an unfinished one of a deleted bucket with the same name and target.
// Otherwise the deletion of an old object could arrive after the creation of a new one with its key.
func firstInLine(all []*messages.Subscription) []*messages.Subscription {
	lineOf := func(s *messages.Subscription) [3]string { return [3]string{s.Tenant, s.Row.Bucket, s.Row.Target} }
	endOf := func(s *messages.Subscription) uint64 { return cmp.Or(s.Row.EndsAfter, math.MaxUint64) }
	first := map[[3]string]*messages.Subscription{}
	for _, s := range all {
		if other := first[lineOf(s)]; other == nil || endOf(s) < endOf(other) {
			first[lineOf(s)] = s
		}
	}
	return slices.DeleteFunc(slices.Clone(all), func(s *messages.Subscription) bool { return first[lineOf(s)] != s })
}
