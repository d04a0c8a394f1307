package hub

import (
	"cmp"
	"context"
	"strings"
	"sync"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/internal/data/releases"
	"tiercel/internal/env"
	"tiercel/messages"
)

// A read resolves its revision, and then looks into that release. On a node without a catalog, each of these lookups is
// a round trip. Such a node therefore guesses that the revision still means the same release, and sends all lookups at
// once (decision 123). The handler then runs as usual. It finds the replies that it needs, or after a wrong guess asks
// again.

// maxGuesses limits the revisions that a node remembers.
const maxGuesses = 1024

// guesses has the releases that revisions have last meant. It is safe for concurrent use.
type guesses struct {
	mu    sync.Mutex
	byRef map[guessKey]*messages.Release // only the fields that lookups need
}

type guessKey struct{ tenant, directory, ref string }

func (g *guesses) get(key guessKey) *messages.Release {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.byRef[key]
}

// remember records that ref means r. A client's next request usually names r by its id, so that is recorded, too.
func (g *guesses) remember(tenant, ref string, r *messages.Release) {
	guess := &messages.Release{Directory: r.Directory, Id: r.Id, Key: r.Key, Files: r.Files}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.byRef == nil || len(g.byRef) >= maxGuesses {
		g.byRef = map[guessKey]*messages.Release{}
	}
	for _, ref := range []string{ref, r.Id} {
		g.byRef[guessKey{strings.Clone(tenant), r.Directory, strings.Clone(ref)}] = guess
	}
}

func (g *guesses) forget(key guessKey) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.byRef, key)
}

// noteResolved updates the guess for a ref. A node that answers lookups itself keeps none, because there they share one
// read index and need no further round trip.
func (c call) noteResolved(ref string, r *messages.Release) {
	if r != nil && c.ReadIndex().Remote() {
		c.hub.guesses.remember(c.Tenant(), ref, r)
	} else {
		c.hub.guesses.forget(guessKey{c.Tenant(), c.directory(), ref})
	}
}

// lookAhead makes the lookups that the read will need if its guess is right. It returns a store that has their replies,
// or the call's own store if there is no guess.
//
// The lookups may be answered in any order. That is safe because the files of a release never change, and the guessed
// one existed before this request. Neither holds for a mirrored repository.
func (c call) lookAhead() releases.Store {
	step := c.cookieStep()
	ref := cmp.Or(step.release, c.ref())
	guess := c.hub.guesses.get(guessKey{c.Tenant(), c.directory(), ref})
	if guess == nil || c.Env.Config.Mirror.Allows(c.Tenant(), c.upstreamRepo()) {
		return c.releases.Store
	}
	store := &aheadStore{Store: c.releases.Store, replies: map[aheadKey]aheadReply{}, recording: true}
	service := c.releases
	service.Store = store
	ctx := c.Context()
	// The results are dropped here. The handler gets them from the store, with their errors.
	lookups := []func(){func() { _, _ = service.Get(ctx, guess.Directory, ref) }}
	if step.request.IsStep() && ref != model.LatestRelease {
		lookups = append(lookups, func() { _, _ = service.Get(ctx, guess.Directory, model.LatestRelease) })
	}
	if page := c.firstListing(guess); page != nil {
		lookups = append(lookups, func() { _, _ = service.ListFiles(ctx, guess, page) })
	}
	if c.resource == "resolve" {
		stored := releases.StoredPath(guess, guess.Directory+c.path)
		lookups = append(lookups, func() { _, _ = store.Stat(ctx, service.Tenant, stored, false) })
	}
	env.Each(c.Env.Config.Env, len(lookups), len(lookups), func(i int) { lookups[i]() })
	store.recording = false
	return store
}

// firstListing returns the first listing that the request is likely to make of a release, or nil.
func (c call) firstListing(r *messages.Release) *messages.List {
	switch {
	// Clients probe for files that a repository may lack. See findFile.
	case c.resource == "resolve" && c.probes():
		return firstFileListing(r.Directory + c.path)
	case c.resource == "revision" && r.Files <= maxSiblings:
		return &messages.List{}
	case c.resource == "tree":
		page, _ := c.treeListing(r) // nil after an error, which the handler reports
		return page
	}
	return nil
}

// aheadStore records replies during lookAhead, and afterwards returns them for the same requests.
type aheadStore struct {
	releases.Store
	recording bool

	mu      sync.Mutex
	replies map[aheadKey]aheadReply
}

type aheadKey struct{ kind, request string }

type aheadReply struct {
	reply proto.Message
	err   error
}

// lookUp returns the recorded reply to a request, or else that of ask.
func lookUp[R proto.Message](s *aheadStore, request proto.Message, ask func() (R, error)) (R, error) {
	encoded, err := messages.MarshalDeterministic(request)
	if err != nil { // a path that is not UTF-8, which the store rejects
		return ask()
	}
	key := aheadKey{string(proto.MessageName(request)), string(encoded)}
	s.mu.Lock()
	found, recorded := s.replies[key]
	s.mu.Unlock()
	if recorded {
		return found.reply.(R), found.err
	}
	reply, err := ask()
	// A listing may find the guessed release gone, and the revision still mean its id a moment later.
	if _, isListing := request.(*messages.List); s.recording && !(isListing && isGone(err)) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.replies[key] = aheadReply{reply, err}
	}
	return reply, err
}

// Query implements releases.Store.
func (s *aheadStore) Query(ctx context.Context, q *messages.Query) (*messages.QueryReply, error) {
	return lookUp(s, q, func() (*messages.QueryReply, error) { return s.Store.Query(ctx, q) })
}

// List implements releases.Store.
func (s *aheadStore) List(ctx context.Context, req *messages.List) (*messages.ListReply, error) {
	return lookUp(s, req, func() (*messages.ListReply, error) { return s.Store.List(ctx, req) })
}

// Stat implements releases.Store.
func (s *aheadStore) Stat(ctx context.Context, tenant, path string, withVolumes bool) (*messages.StatReply, error) {
	return lookUp(s, &messages.Stat{Tenant: tenant, Path: path, WithVolumes: withVolumes},
		func() (*messages.StatReply, error) { return s.Store.Stat(ctx, tenant, path, withVolumes) })
}

// ChangeRelease implements releases.Store. If a lease fails because its release is gone, the recorded replies are out of
// date, and the handler's next attempt must not get them.
func (s *aheadStore) ChangeRelease(ctx context.Context, m *messages.ChangeRelease) (*messages.CommandResult, error) {
	result, err := s.Store.ChangeRelease(ctx, m)
	if err != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		clear(s.replies)
	}
	return result, err
}
