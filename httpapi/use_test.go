package httpapi

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors"
	"tiercel/actors/runtime/live"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/batch"
	"tiercel/httpapi/fixtures"
	"tiercel/httpapi/request"
	"tiercel/internal/data/edge"
	"tiercel/internal/data/releases"
	"tiercel/internal/trust/permit"
	"tiercel/messages"
	"tiercel/store/vfs"
)

// watchedFiles has the content of the files with which each request is tried.
var watchedFiles = map[string]string{
	modelFile: "content of the model", otherFile: "content of the other model",
	modelDir + "README.md": "---\nlicense: private-license\n---\n", modelDir + ".gitignore": "ignored-by-git\n",
}

var modelOID = fmt.Sprintf("%x", sha256.Sum256([]byte(watchedFiles[modelFile])))

// knownUses has requests, and a file whose content each of them uses. They show that the test notices each kind of use,
// and add the ways to name content that fileOperations lacks.
var knownUses = map[string]string{
	`GET /files$F`:                       modelFile,
	`GET /files$F?release=v1`:            modelFile,
	`POST /batch/read {"paths":["$F"]}`:  modelFile,
	`GET /hub/llm/resolve/main/f`:        modelFile,
	`GET /hub/api/models/llm`:            modelDir + "README.md",
	`GET /hub/api/models?full=true`:      modelDir + "README.md",
	`POST /copy {"from":"$G","to":"/c"}`: otherFile,
	`POST /move {"from":"$G","to":"/m"}`: otherFile,

	`POST /batch/read?release=v1 {"paths":["$F"]}`:                modelFile,
	`POST /move {"from":"$E","to":"/moved/"}`:                     otherFile,
	`POST /copy {"from":"$F","to":"/c","from_release":"v1"}`:      modelFile,
	`POST /releases {"directory":"/new","name":"v1","from":"$E"}`: otherFile,
	`POST /hub/api/models/llm/duplicate {"repository":"_/copy"}`:  modelFile,
	`POST /hub/api/models/llm/preupload/main {"files":[]}`:        modelDir + ".gitignore",

	`POST /hub/api/models/llm/preupload/main {"files":[{"path":"f","size":20}]}`: modelFile,

	"POST /hub/api/models/llm/commit/main {\"key\":\"header\",\"value\":{}}\n" +
		`{"key":"lfsFile","value":{"path":"copy","oid":"` + modelOID + `"}}`: modelFile,
}

// liveEdge starts a node in this process.
func liveEdge(t *testing.T) *edge.Client {
	fs, err := vfs.NewDirFS(t.TempDir())
	require.NoError(t, err)
	data, err := actors.OpenData(fs, rand.Reader, false)
	require.NoError(t, err)
	rt, err := live.New(live.Config{
		Node: data.Dir.Identity().NodeID, Incarnation: data.Dir.Identity().Incarnation, FS: fs,
		Log: slog.New(slog.DiscardHandler), StopTimeout: time.Minute, OnHalt: func(err error) { t.Error(err) },
	})
	require.NoError(t, err)
	var ready atomic.Bool
	opt := actors.DefaultOptions()
	opt.ReserveBytes, opt.AppendTimeout = 0, 15*time.Second
	opt.Settings.WarnUsedShare, opt.Settings.FullUsedShare, opt.Settings.ReadOnlyUsedShare = 1, 1, 1
	opt.Announced = func(ok bool, _ string) { ready.Store(ok) }
	_, err = actors.Start(rt, data, opt)
	require.NoError(t, err)
	t.Cleanup(func() {
		assert.NoError(t, rt.Stop())
		assert.NoError(t, data.Close())
	})
	require.Eventually(t, ready.Load, 2*time.Minute, 10*time.Millisecond)
	return edge.New(edge.Config{
		Node: string(rt.Node()), Asker: rt.Edge(), Gateway: rt.Local(messages.GatewayPath), Disks: &data.Disks,
		BodyCredit: 256 << 20, StepTimeout: time.Minute, Ready: func() (bool, string) { return true, "" },
		Catalog: actors.Catalog(rt), History: rt.Local(messages.HistoryPath),
		Root: func(n model.NodeID) *actor.PID { return rt.Peer(n, messages.NodePath) },
	})
}

// witness is a real gateway with one tenant. It finds out which content a request has used, without any help from the
// handler: by the records that were read, and by the files that have that content afterwards.
type witness struct {
	*edge.Client
	tenant string
	rows   map[string]*messages.FileRow // of watchedFiles

	mu             sync.Mutex
	read, recorded map[string]bool // by path
}

func newWitness(t *testing.T, client *edge.Client, tenant string) *witness {
	w := &witness{
		Client: client, tenant: tenant, rows: map[string]*messages.FileRow{},
		read: map[string]bool{}, recorded: map[string]bool{},
	}
	for path, content := range watchedFiles {
		sum := sha256.Sum256([]byte(content))
		require.NoError(t, messages.PutError(client.Put(t.Context(), &model.PutRequest{
			Tenant: tenant, Path: path, Size: int64(len(content)), Body: strings.NewReader(content),
			Digests: model.Digests{SHA256: sum[:]},
		})))
		stat, err := client.Stat(t.Context(), tenant, path, false)
		require.NoError(t, err)
		w.rows[path] = stat.Row
	}
	_, err := releases.Service{Store: client, Tenant: tenant, StepTimeout: time.Minute}.
		Publish(t.Context(), releases.Publication{Directory: modelDir, Name: "v1"})
	require.NoError(t, err)
	return w
}

func (w *witness) note(extents ...*messages.Extent) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for path, row := range w.rows {
		for _, e := range extents {
			if own := row.Extents[0]; e.Volume == own.Volume && e.Offset == own.Offset {
				w.read[path] = true
			}
		}
	}
}

func (w *witness) ReadExtent(ctx context.Context, e *messages.Extent, from, to uint64, dst []byte) ([]byte, error) {
	w.note(e)
	return w.Client.ReadExtent(ctx, e, from, to, dst)
}

func (w *witness) OpenExtents(ctx context.Context, extents []*messages.Extent, from, to uint64) io.ReadCloser {
	w.note(extents...)
	return w.Client.OpenExtents(ctx, extents, from, to)
}

func (w *witness) audit(a Action) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if a.Kind == api.AuditData && a.Outcome == api.AuditAllowed && strings.Contains(a.Access, "read") {
		w.recorded[a.Subject] = true
	}
}

// try sends a request as an admin. It returns the files whose content was used, and whether each was recorded. The
// record of a directory counts only for a file that has left its path with that directory.
func (w *witness) try(t *testing.T, method, target, body string) (recorded map[string]bool, response string) {
	s := New(Config{
		Tokens: fixtures.Bearers{"admin": {Name: "admin", Role: model.RoleAdmin}}, Audit: w.audit,
		Watched: func(string, string, bool) model.Actions { return model.ActionRead },
		Logger:  slog.New(slog.DiscardHandler),
	}, w)
	conn := &fixtures.Recorded{In: bytes.NewReader(fmt.Appendf(nil, "%s %s HTTP/1.1\r\nHost: t\r\nX-Tenant-ID: %s\r\n"+
		"Authorization: Bearer admin\r\nContent-Type: %s\r\nContent-Length: %d\r\n\r\n%s",
		method, target, w.tenant, batch.TypeNDJSON, len(body), body))}
	require.NoError(t, s.http.ServeConn(conn))
	response, recorded = conn.Out.String(), map[string]bool{}
	page, err := w.List(t.Context(), &messages.List{Tenant: w.tenant, Prefix: "/", Limit: model.MaxListLimit})
	require.NoError(t, err)
	w.mu.Lock()
	defer w.mu.Unlock()
	for path, row := range w.rows {
		stays, elsewhere := false, false
		for _, f := range page.Files {
			same := f.Row.Crc32C == row.Crc32C && f.Row.SizeBytes == row.SizeBytes
			stays, elsewhere = stays || f.Path == path, elsewhere || (same && f.Path != path)
		}
		if w.read[path] || elsewhere || strings.Contains(response, watchedFiles[path]) {
			recorded[path] = w.recorded[path] || (!stays && w.recorded[path[:strings.LastIndexByte(path, '/')+1]])
		}
	}
	return recorded, response
}

// TestUse_NoRouteUsesContentWithoutARecord covers a new route without a change: a route for files or of the hub must be
// in fileOperations (TestGrants_EveryRouteForFilesIsInTheModel), and the other routes come from the router.
func TestUse_NoRouteUsesContentWithoutARecord(t *testing.T) {
	client := liveEdge(t)
	ops := slices.AppendSeq(slices.Collect(maps.Keys(fileOperations)), maps.Keys(knownUses))
	for _, rt := range newGrantedServer().routes {
		// The other methods would change the cluster. Backups and links have their own tests.
		path, ofAPI := strings.CutPrefix(rt.Pattern, request.BasePath)
		if ofAPI && !rt.Needs.Paths() && rt.Method == "GET" {
			ops = append(ops, "GET "+strings.NewReplacer("{", "", "}", "").Replace(path))
		}
	}
	slices.Sort(ops)
	var running sync.WaitGroup
	turns := make(chan struct{}, 16) // their commits share the syncs
	for i, op := range slices.Compact(ops) {
		turns <- struct{}{}
		running.Go(func() {
			defer func() { <-turns }()
			t.Run(fmt.Sprint(i), func(t *testing.T) {
				method, target, body := splitOperation(op)
				recorded, response := newWitness(t, client, fmt.Sprint("tenant-", i)).try(t, method, target, body)
				for path, done := range recorded {
					assert.True(t, done, "%s uses %s without a record", op, path)
				}
				if path := knownUses[op]; path != "" {
					assert.Contains(t, recorded, path, "%s has not used it:\n%s", op, response)
				}
			})
		})
	}
	running.Wait()
}

func TestUse_ABackupThatReadsContentIsRecordedForEachWatchedPrefix(t *testing.T) {
	records := make(chan Action, 10)
	w := guarded(t, Config{
		Audit:           func(a Action) { records <- a },
		Watched:         func(string, string, bool) model.Actions { return model.ActionRead },
		WatchedPrefixes: func() []permit.Prefix { return []permit.Prefix{{Tenant: "acme", Path: modelDir}} },
		Backups: func(context.Context, *messages.BackupCall) (*messages.BackupAnswer, error) {
			assert.Len(t, records, 1, "the record precedes the read")
			return &messages.BackupAnswer{}, nil
		},
	})
	body := framed(&messages.BackupCall{Kind: &messages.BackupCall_Read{}})
	r := w.do("POST", storageURL+"/cluster/backup-calls", bytes.NewReader(body), "Authorization: Bearer all-admin")
	require.Equal(t, 200, r.status, "%s", r.body)
	require.Len(t, records, 1)
	a := <-records
	assert.Equal(t, "all-admin read acme"+modelDir, a.Name+" "+a.Access+" "+a.Affected+a.Subject)
}
