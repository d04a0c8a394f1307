package simtest

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
	"tiercel/cluster/mirroring"
	"tiercel/cluster/model"
	"tiercel/internal/data/mirror"
	"tiercel/internal/data/upstream"
	"tiercel/internal/data/upstream/upstreamtest"
	"tiercel/internal/env"
	"tiercel/messages"
)

const (
	hubHorizon = time.Minute // for which the clients of a mirror seed or a lease seed work
	// fetchExpiry is the expiry of uploads. It leaves time to resume a fetch.
	fetchExpiry = 3 * time.Minute
	unwanted    = "zzz" // the last file of each commit
)

var hubRepo = mirroring.Repo{Kind: "models", Name: "org/repo"}

// newHubSeed returns a cluster with faults, whose clients use the releases of hubRepo.
func newHubSeed(t *testing.T, seed uint64, expiry time.Duration) *spaceSeed {
	on := combination{powerLoss: seed%3 == 0, spaceParams: spaceParams{
		seed: seed, nodes: 3, disk: largeDisk, dirs: []*directory{{prefix: hubRepo.Directory()}}, expiry: expiry,
		backupKeep: time.Minute, storedIndex: usesStoredIndex(seed), knobs: seedKnobs(), mix: drawEncoding(seed),
	}}
	w := &spaceSeed{spaceWorld: newSpaceWorld(t, on.spaceParams), on: on}
	w.model.files = nil
	w.startFaults()
	return w
}

// keepCalling runs f on one node after the other, until the clients stop.
func (s *spaceSeed) keepCalling(longestPause time.Duration, f func(*siteNode) error) {
	s.repeat(longestPause, func(then func(error)) { s.call(f, then) })
}

// retry runs f on one node after the other, until it succeeds.
func (s *spaceSeed) retry(f func(*siteNode) error) {
	s.t.Helper()
	s.eventually(3*time.Minute, func() string { return problemOf(s.await(func(then func(error)) { s.call(f, then) })) })
}

// runAndHeal lets the clients work, and then ends them and the faults.
func (s *spaceSeed) runAndHeal() {
	s.run(hubHorizon)
	s.stopped = true
	s.a.heal()
	s.until("all requests have ended", func() bool { return len(s.calls) == 0 && s.a.serving() })
}

// mirrorSeed is a world in which each node mirrors a repository whose main keeps moving.
type mirrorSeed struct {
	*spaceSeed
	hub       *upstreamtest.Hub
	mirrors   map[*siteNode]*mirror.Mirror
	commits   map[string]map[string]string // content by commit and path
	revisions []string                     // that clients request
	head      string                       // the commit of main
	forged    string                       // a commit with a file that never has its hash
	begun     []upstreamFile               // whose download has begun
	stuck     *siteNode                    // its listings stall
}

type upstreamFile struct{ commit, path string }

// mirrorStore notes the downloads whose upload is created.
type mirrorStore struct {
	mirror.Store
	w *mirrorSeed
}

func (s mirrorStore) ChangeMultipart(
	ctx context.Context, m *messages.ChangeMultipart,
) (*messages.CommandResult, error) {
	path := m.File.GetPath()
	result, err := s.Store.ChangeMultipart(ctx, m)
	for _, commit := range slices.Sorted(maps.Keys(s.w.commits)) {
		if relative, found := strings.CutPrefix(path, mirror.AreaOf(hubRepo, commit)); found && err == nil {
			s.w.begun = append(s.w.begun, upstreamFile{commit, relative})
		}
	}
	return result, err
}

func ignore[T any](T) {}

// startMirror runs the mirror of a process, and restarts it as a supervisor does.
func (w *mirrorSeed) startMirror(n *siteNode) {
	hubURL, err := upstream.ParseURL(w.hub.URL)
	require.NoError(w.t, err)
	m := mirror.New(n.coroutines, mirror.Settings{
		Upstream: upstream.Config{URL: hubURL, Transport: upstreamLink{w, n}}, Allow: mirroring.AllowList{hubRepo.Name},
		Tenants: []string{clientTenant}, MaxBytes: 1 << 20, Refresh: 5 * time.Second,
	}, mirrorStore{n.edge, w}, n.Log(), ignore)
	w.mirrors[n] = m
	n.Go(func() {
		for {
			if p := env.Catch(func() { _ = m.Run(n.ctx) }); p == nil || p.Value != injectedPanic {
				w.a.violate("the mirror has stopped: %v", p)
			}
			n.Sleep(n.ctx, time.Second)
		}
	})
}

// commit changes the weights and one other file of main, and gives the result a revision.
func (w *mirrorSeed) commit(revision string) string {
	files, random := map[string]string{"empty": "", unwanted: "no client opens this file"}, w.world.Rand()
	maps.Copy(files, w.commits[w.head])
	for _, path := range []string{"weights.bin", [...]string{"config", "dir/more.bin"}[random.IntN(2)]} {
		size := [...]int{100, 16 << 10, 40 << 10, 140 << 10}[random.IntN(4)] // up to three parts
		files[path] = string(blob(fmt.Sprint(path, len(w.commits)), size))
	}
	id := w.hub.Commit(hubRepo.Name, revision, files)
	w.commits[id], w.revisions = files, append(w.revisions, revision, id)
	return id
}

func (w *mirrorSeed) forge() {
	w.forged = w.commit("forged")
	content := w.commits[w.forged]["weights.bin"]
	w.hub.Handle(upstreamtest.ObjectID("weights.bin", content), func(to http.ResponseWriter, r *http.Request) {
		w.a.count("content forged")
		http.ServeContent(to, r, "", time.Time{}, strings.NewReader("?"+content[1:]))
	})
}

func (w *mirrorSeed) find(n *siteNode, revision string) (*mirror.Commit, error) {
	ctx, cancel := n.Timeout(n.ctx, 10*time.Second)
	defer cancel()
	req := mirror.Request{Tenant: clientTenant, Repo: hubRepo, Revision: revision}
	if _, err := w.mirrors[n].Ensure(ctx, req); err != nil {
		return nil, err
	}
	if revision == mirroring.Main {
		revision = model.LatestRelease
	}
	r, err := n.releases().Get(ctx, hubRepo.Directory(), revision)
	if err != nil {
		return nil, err
	}
	return w.mirrors[n].Commit(ctx, req, r)
}

// download reads a range of a file of any revision.
func (w *mirrorSeed) download(n *siteNode) error {
	random := w.world.Rand()
	f, err := w.find(n, w.revisions[random.IntN(len(w.revisions))])
	if err != nil {
		return err
	}
	w.checkListed(f)
	file := f.Files[random.IntN(len(f.Files)-1)]
	from, to := int64(0), file.Size
	if to > 0 && random.IntN(2) == 0 {
		from = random.Int64N(to)
		to -= random.Int64N(to - from)
	}
	ctx, cancel := n.Timeout(n.ctx, 20*time.Second)
	defer cancel()
	content, err := f.Open(ctx, file, from, to)
	if model.CodeOf(err) == model.CodeNotFound {
		w.a.violate("the mirror reports %s as missing: %v", file.Path, err)
	}
	if err != nil {
		return err
	}
	defer content.Close()
	var got []byte
	err = content.Send(func(p []byte) error { got = append(got, p...); return nil })
	w.checkServed(string(got), w.commits[f.ID][file.Path][from:to], err)
	return err
}

func newMirrorSeed(t *testing.T, seed uint64) *mirrorSeed {
	w := &mirrorSeed{
		spaceSeed: newHubSeed(t, seed, fetchExpiry), hub: upstreamtest.InMemory(),
		mirrors: map[*siteNode]*mirror.Mirror{}, commits: map[string]map[string]string{},
	}
	boot := w.a.booted
	w.a.booted = func(h *host, rt runtime.Runtime) error {
		err := boot(h, rt)
		if err == nil {
			w.startMirror(w.a.nodes[h])
		}
		return err
	}
	for _, h := range w.a.hosts {
		w.startMirror(w.a.nodes[h])
	}
	w.head = w.commit(mirroring.Main)
	return w
}

func playMirror(t *testing.T, seed uint64) *spaceSeed {
	w := newMirrorSeed(t, seed)
	w.commit("v1")
	if seed%2 == 1 {
		w.forge()
	}
	w.repeat(25*time.Second, func(then func(error)) { w.head = w.commit(mirroring.Main); then(nil) })
	for range 4 {
		w.keepCalling(2*time.Second, w.download)
	}
	w.keepCalling(time.Second, w.checkMirrored)
	w.runAndHeal()
	if seed%4 < 2 { // no node remembers its fetches
		w.a.troubled = true
		w.a.crashAll(w.on.powerLoss)
	}
	w.checkFetchesFinish()
	w.retry(w.checkFollows)
	w.run(40 * time.Second) // a stalled listing may yet begin a fetch
	w.checkFetchesFinish()
	w.checkRepoIsFreed()
	return w.spaceSeed
}

// playHubSeeds plays a suite whose listed seeds must meet some events. Every sixteenth seed is played twice.
func playHubSeeds(t *testing.T, play func(*testing.T, uint64) *spaceSeed, events ...string) {
	sum := playSeeds(t, func(t *testing.T, seed uint64) map[string]int {
		w := play(t, seed)
		if seed%16 == 2 {
			require.Equal(t, w.world.TraceHash(), play(t, seed).world.TraceHash(), "the same seed gave two traces")
		}
		return w.a.fired
	})
	for _, what := range events {
		assert.False(t, sum.wholeList && sum.fired[what] == 0, "never seen: %s", what)
	}
}

func TestMirrorSeeds(t *testing.T) {
	playHubSeeds(t, playMirror, "upstream stalled", "upstream disconnected", "upstream failed", "content forged",
		"fetch panicked", "download resumed", "file served", "fetch left unfinished")
}

func TestStory_AFetchWhoseListingStalledDoesNotMoveMainBack(t *testing.T) {
	w := newMirrorSeed(t, 4)
	w.stopped, w.stuck = true, w.a.nodes[w.a.hosts[0]]
	follow := func(n *siteNode) string {
		return problemOf(w.await(func(then func(error)) { n.Go(func() { then(w.checkFollows(n)) }) }))
	}
	require.NotEmpty(t, follow(w.stuck))
	other := w.a.nodes[w.a.hosts[1]]
	w.eventually(time.Minute, func() string { return follow(other) })
	w.head = w.commit(mirroring.Main)
	w.eventually(time.Minute, func() string { return follow(other) })
	w.stuck = nil
	w.run(40 * time.Second)
	require.Empty(t, follow(other))
}
