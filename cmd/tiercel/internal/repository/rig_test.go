package repository

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"filippo.io/age"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/target"
	"tiercel/cmd/tiercel/internal/transfer"
	"tiercel/httpapi/api"
	"tiercel/messages"
	"tiercel/node/config"
	"tiercel/node/serve"
)

// files has contents by relative path.
type files map[string]string

var defaultScope = Scope{Tenant: model.DefaultTenant}

func readDir(t *testing.T, dir string) files {
	found := files{}
	require.NoError(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() {
			return err
		}
		data, err := os.ReadFile(filepath.Join(dir, name))
		found[name] = string(data)
		return err
	}))
	return found
}

// node is a real cluster of one node in this process.
type node struct {
	*tiercel.Client
	t       *testing.T
	address string
	s3      string
}

func startNode(t *testing.T, more ...string) *node {
	flags := pflag.NewFlagSet("server", pflag.ContinueOnError)
	config.AddFlags(flags)
	require.NoError(t, flags.Parse(append([]string{
		"--data-dir", filepath.Join(t.TempDir(), "data"), "--http=127.0.0.1:0", "--rpc=127.0.0.1:0", "--s3=off",
	}, more...)))
	cfg, err := config.Load(flags, nil)
	require.NoError(t, err)
	out, stdout := io.Pipe()
	defer out.Close()
	var running sync.WaitGroup
	running.Go(func() { stdout.CloseWithError(serve.Run(t.Context(), cfg, slog.New(slog.DiscardHandler), stdout)) })
	t.Cleanup(running.Wait)
	n := &node{t: t}
	ready, err := bufio.NewReader(out).ReadString('\n')
	require.NoError(t, err)
	_, err = fmt.Sscanf(ready, "ready http=%s", &n.address)
	require.NoError(t, err)
	_, n.s3, _ = strings.Cut(strings.TrimSpace(ready), " s3=")
	n.Client, err = tiercel.New(tiercel.Options{Server: n.address, NoSpread: true})
	require.NoError(t, err)
	t.Cleanup(n.Close)
	var unmerged api.ConfigChange // a record that moves is read again, and the tests count the reads
	require.NoError(t, json.Unmarshal([]byte(`{"compaction":{"merge_below_bytes":0,"dead_share":0}}`), &unmerged))
	settings, err := n.Config(t.Context())
	require.NoError(t, err)
	_, err = n.SetConfig(t.Context(), settings.Version, unmerged)
	require.NoError(t, err)
	return n
}

func (n *node) put(all files) {
	for _, name := range slices.Sorted(maps.Keys(all)) {
		_, err := n.Put(n.t.Context(), "/"+name, tiercel.BytesSource([]byte(all[name])), tiercel.PutOptions{})
		require.NoError(n.t, err)
	}
}

type sink struct{ bytes.Buffer }

func (s *sink) Restart() error { s.Reset(); return nil }

func (n *node) files(dir string) files {
	found := files{}
	for e, err := range n.List(n.t.Context(), dir, "") {
		require.NoError(n.t, err)
		var content sink
		_, err = n.Get(n.t.Context(), e.File.Path, &content, tiercel.Resume{}, nil)
		require.NoError(n.t, err)
		found[strings.TrimPrefix(e.File.Path, dir)] = content.String()
	}
	return found
}

// fault wraps each call to the target or the node. It may be called concurrently.
type fault func(op string, do func() error) error

// stored is the state that all commands on one target share.
type stored struct {
	mu      sync.Mutex
	objects map[string][]byte
	notes   []string
	deletes int // except for leases

	readRecords, sentBytes, renewals atomic.Int64 // in calls that a node has answered
	rejectedCalls                    atomic.Int64 // because of rig.full
}

// rig runs commands. It is their target, in which all objects are old, and their proxy to a node.
type rig struct {
	*stored
	t       *testing.T
	node    *node
	fault   fault
	key     *age.HybridIdentity // or nil
	signing []byte              // or nil
	garbled string              // the proxy damages this content in responses
	full    uint32              // the proxy rejects the records of this tier
	saved   map[string]files    // by the id of the backup
}

func newRig(t *testing.T, n *node) rig {
	return rig{
		stored: &stored{objects: map[string][]byte{}}, t: t, node: n, saved: map[string]files{},
		fault: func(_ string, do func() error) error { return do() },
	}
}

// fork returns a rig with a copy of the target.
func (g rig) fork(t *testing.T) rig {
	g.t, g.stored, g.saved = t, &stored{objects: maps.Clone(g.objects)}, maps.Clone(g.saved)
	return g
}

func (g rig) with(f fault) rig { g.fault = f; return g }

func (g rig) encrypted() rig {
	var err error
	g.key, err = age.GenerateHybridIdentity()
	require.NoError(g.t, err)
	return g
}

func (g rig) names() []string { return slices.Sorted(maps.Keys(g.objects)) }

func (g rig) step(op string, do func() error) error {
	return g.fault(op, func() error {
		g.mu.Lock()
		defer g.mu.Unlock()
		return do()
	})
}

func (g rig) Put(_ context.Context, name string, data []byte) error {
	return g.step("put "+name, func() error {
		assert.NotContains(g.t, g.names(), name, "an object is written once")
		g.objects[name] = bytes.Clone(data)
		return nil
	})
}

func (g rig) ReadAt(_ context.Context, name string, buf []byte, offset int64) error {
	return g.step("read "+name, func() error {
		if n, _ := bytes.NewReader(g.objects[name]).ReadAt(buf, offset); n < len(buf) {
			return damage(name)
		}
		return nil
	})
}

func (g rig) List(_ context.Context, dir string) (found []target.Object, err error) {
	err = g.step("list "+dir, func() error {
		for name, data := range g.objects {
			if strings.HasPrefix(name, dir+"/") {
				found = append(found, target.Object{Name: name, Bytes: int64(len(data))})
			}
		}
		return nil
	})
	return found, err
}

func (g rig) Delete(_ context.Context, name string) error {
	return g.step("delete "+name, func() error {
		if !strings.HasPrefix(name, readingDir) {
			g.deletes++
		}
		delete(g.objects, name)
		return nil
	})
}

func (g rig) ServeHTTP(w http.ResponseWriter, in *http.Request) {
	body, err := io.ReadAll(in.Body)
	if err != nil {
		return // the command has ended
	}
	out, m := in.Clone(context.WithoutCancel(in.Context())), &messages.BackupCall{}
	out.URL.Scheme, out.URL.Host = "http", g.node.address
	if len(body) > 0 {
		out.Body = io.NopCloser(bytes.NewReader(body))
		_ = messages.DecodeLink(body, m, func(int64) error { return nil }) // other requests are not counted
	}
	if slices.ContainsFunc(m.GetStore().GetRecords(), func(r *messages.RestoreRecords_Record) bool {
		return r.File.Tier == g.full
	}) {
		g.rejectedCalls.Add(1)
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusInsufficientStorage)
		_, _ = io.WriteString(w, `{"error":{"code":"cluster_full","message":"no space"}}`)
		return
	}
	var resp *http.Response
	if err := g.fault("request "+in.URL.Path, func() (err error) {
		if resp, err = (&http.Transport{DisableKeepAlives: true, DisableCompression: true}).RoundTrip(out); err != nil {
			return err
		}
		defer resp.Body.Close()
		if resp.StatusCode == http.StatusOK {
			g.readRecords.Add(int64(len(m.GetRead().GetExtents())))
			g.renewals.Add(int64(min(1, m.GetRelease().GetAfterSeconds())))
			for _, r := range m.GetStore().GetRecords() {
				g.sentBytes.Add(int64(len(r.Piece.Body)))
			}
		}
		body, err = io.ReadAll(resp.Body)
		return err
	}); err != nil {
		w.WriteHeader(http.StatusForbidden) // which the client does not retry
		return
	}
	maps.Copy(w.Header(), resp.Header)
	w.WriteHeader(resp.StatusCode)
	_, _ = w.Write(bytes.Replace(body, []byte(g.garbled), make([]byte, len(g.garbled)), 1))
}

// connect returns a client of the proxy, and a function that waits for its requests.
func (g rig) connect() (*tiercel.Client, func()) {
	proxy := httptest.NewServer(g)
	client, err := tiercel.New(tiercel.Options{Server: proxy.URL, NoSpread: true})
	require.NoError(g.t, err)
	return client, func() { client.Close(); proxy.Close() }
}

func (g rig) repository() *Repository {
	r := &Repository{Target: g, Name: "TARGET", Progress: transfer.Silent{}, Note: func(format string, args ...any) {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.notes = append(g.notes, fmt.Sprintf(format, args...))
	}}
	r.SigningKey = g.signing
	if g.key != nil {
		r.Identities = []age.Identity{g.key}
	}
	return r
}

// takeNotes returns the notes since the last call.
func (g rig) takeNotes() string {
	defer func() { g.notes = nil }()
	return strings.Join(g.notes, "\n")
}

func (g rig) create(o CreateOptions) (Created, error) {
	r := g.repository()
	defer r.Close()
	client, disconnect := g.connect()
	defer disconnect()
	if g.key != nil {
		o.Recipients = []string{g.key.Recipient().String()}
	}
	return r.Create(g.t.Context(), client, o)
}

// save stores files in the node, and makes a backup that must succeed.
func (g rig) save(more files) string {
	g.node.put(more)
	made, err := g.create(CreateOptions{})
	require.NoError(g.t, err)
	require.Zero(g.t, made.UnreadableFiles, g.notes)
	g.saved[made.Id] = g.node.files("/")
	return made.Id
}

func (g rig) verify() (Verified, error) {
	r := g.repository()
	defer r.Close()
	return r.Verify(g.t.Context(), "", 1)
}

func (g rig) prune() (Pruned, error) {
	return g.repository().Prune(g.t.Context(), Policy{Last: 1}, false)
}

func (g rig) restore(o RestoreOptions) (Restored, error) {
	r := g.repository()
	defer r.Close()
	b, err := r.Open(g.t.Context(), "", o.Scope)
	if err != nil {
		return Restored{}, err
	}
	client, disconnect := g.connect()
	defer disconnect()
	return b.Restore(g.t.Context(), client, o)
}

func (g rig) extract(dir string) (Tally, error) {
	r := g.repository()
	defer r.Close()
	b, err := r.Open(g.t.Context(), "", defaultScope)
	if err != nil {
		return Tally{}, err
	}
	return b.Extract(g.t.Context(), dir, ExtractOptions{Scope: defaultScope})
}

// check extracts all backups, and returns their ids. Each must have its files, and name the lost ones. A backup that
// save has not made must have the current files of the node.
func (g rig) check(lost ...string) (ids []string) {
	g.t.Helper()
	r := g.repository()
	defer r.Close()
	all, _, err := r.Manifests(g.t.Context())
	require.NoError(g.t, err)
	require.NotEmpty(g.t, all)
	for _, m := range all {
		b, err := r.open(m)
		require.NoError(g.t, err)
		dir, want := g.t.TempDir(), maps.Clone(g.saved[m.Id])
		if want == nil {
			want = g.node.files("/")
		}
		g.notes = nil
		tally, err := b.Extract(g.t.Context(), dir, ExtractOptions{Scope: defaultScope})
		require.NoError(g.t, err)
		notes, total := g.takeNotes(), len(want)
		for _, name := range lost {
			assert.Equal(g.t, want[name] != "", strings.Contains(notes, "default:/"+name+" is not"), notes)
			delete(want, name)
		}
		require.Equal(g.t, want, readDir(g.t, dir), "backup %s: %s", m.Id, notes)
		require.EqualValues(g.t, total-len(want), tally.Failed, notes)
		ids = append(ids, m.Id)
	}
	return ids
}

// copies returns how often some content is in the packs that have an index.
func (g rig) copies(content string) (n int) {
	for name := range g.objects {
		if pack, ok := strings.CutPrefix(name, indexDir); ok {
			n += bytes.Count(g.objects[packsDir+pack], []byte(content))
		}
	}
	return n
}
