package httpapi

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/internal/data/releases"
	"tiercel/messages"
)

// storeMany stores n different files of a size. It returns the request for all of them, and the entries to expect.
func (w *world) storeMany(n, size int) (body string, want []entryOf) {
	var asked api.BatchRead
	for i := range n {
		path := fmt.Sprint("/many/", i)
		content := pattern(size)
		copy(content, path)
		w.stored(path, content)
		asked.Paths = append(asked.Paths, path)
		want = append(want, entryOf{path[1:], string(content), ""})
	}
	text, err := json.Marshal(asked)
	require.NoError(w.t, err)
	return string(text), want
}

func (w *world) heldAhead() int64 {
	held, _ := w.server.env.ReadAhead.Use()
	return held
}

func (w *world) wantNothingAhead() {
	w.t.Helper()
	require.Eventually(w.t, func() bool { return w.server.env.InFlight.Load() == 0 }, longEnough, time.Millisecond)
	assert.Zero(w.t, w.heldAhead())
	assert.Zero(w.t, w.server.env.Batches.Held.Load())
}

// holdReads makes reads wait until n of them are in flight. It returns whether that has happened.
func (w *world) holdReads(n int64) (reached func() bool) {
	var reads atomic.Int64
	ctx, cancel := context.WithTimeout(w.t.Context(), longEnough)
	w.t.Cleanup(cancel)
	w.gw.onRead = func(*messages.Extent, uint64, uint64) error {
		if reads.Add(1) == n {
			cancel()
		}
		<-ctx.Done()
		return nil
	}
	return func() bool { return ctx.Err() == context.Canceled }
}

// stallRead begins a batch read whose client takes nothing of the archive.
func (w *world) stallRead(body string) *http.Response {
	resp, err := w.client.Post(batchURL+"/read", "application/json", strings.NewReader(body))
	require.NoError(w.t, err)
	require.Equal(w.t, 200, resp.StatusCode)
	return resp
}

func TestBatchRead_ReadsAheadAndKeepsTheOrder(t *testing.T) {
	w := inMemory(t, Config{})
	body, want := w.storeMany(1100, 100)
	reached := w.holdReads(100)
	assert.Equal(t, want, readTar(t, w.readBatch(body).body))
	assert.True(t, reached(), "the files were read one after the other")
	w.wantNothingAhead()
}

func TestBatchRead_NeedsNoMemoryForReadAhead(t *testing.T) {
	w := inMemory(t, Config{})
	body, want := w.storeMany(300, 100)
	_, all := w.server.env.ReadAhead.Use()
	require.True(t, w.server.env.ReadAhead.Try("another tenant", all))
	assert.Equal(t, want, readTar(t, w.readBatch(body).body))
	assert.EqualValues(t, 300, w.gw.opened.Load(), "each file is streamed in its turn")
}

func TestBatchRead_StalledClientsHoldLimitedMemoryAndLeaveSomeToOthers(t *testing.T) {
	const memory, size, stalled = 8 << 20, 64 << 10, 3
	w := inMemory(t, Config{BatchMemory: 4 * memory})
	body, want := w.storeMany(120, size)
	var responses []*http.Response
	for range stalled {
		responses = append(responses, w.stallRead(body))
		require.Eventually(t, func() bool { return w.heldAhead() > 0 }, longEnough, time.Millisecond)
		assert.LessOrEqual(t, w.heldAhead(), int64(len(responses)*memory/4), "each holds at most a quarter")
	}
	other := w.readBatch(body)
	assert.Equal(t, want, readTar(t, other.body))
	assert.Less(t, w.gw.opened.Load(), int64(len(want)/2), "the others have left too little memory to read ahead")

	// One client continues, and the others leave.
	archive, err := io.ReadAll(responses[0].Body)
	require.NoError(t, err)
	assert.Equal(t, want, readTar(t, archive))
	for _, resp := range responses {
		require.NoError(t, resp.Body.Close())
	}
	w.wantNothingAhead()
}

func TestBatchRead_SendsTheSuccessorOfAFileThatIsReplacedWhileItIsReadAhead(t *testing.T) {
	w := inMemory(t, Config{})
	w.gw.extentBytes = 4
	w.stored("/a", []byte("old file"))
	var once sync.Once
	w.gw.onRead = func(e *messages.Extent, _, _ uint64) (err error) {
		if e.Offset > 0 {
			once.Do(func() {
				w.stored("/a", []byte("a newer file"))
				err = model.Errorf(model.CodeNotFound, "read", "the volume is dropped")
			})
		}
		return err
	}
	assert.Equal(t, []entryOf{{"a", "a newer file", ""}}, readTar(t, w.readBatch(`{"paths":["/a"]}`).body))
}

func TestBatchRead_APanicInTheReadAheadCutsTheResponseAndReturnsItsMemory(t *testing.T) {
	w := inMemory(t, Config{})
	body, _ := w.storeMany(300, 100)
	file, err := w.gw.find(model.DefaultTenant, "/many/200")
	require.NoError(t, err)
	w.gw.onRead = func(e *messages.Extent, _, _ uint64) error {
		if e.Volume == file.extents[0].Volume {
			panic("planted by the test")
		}
		return nil
	}
	assert.Error(t, w.readBatch(body).err)
	w.wantNothingAhead()
}

// withRelease stores /m/a as a plain file, and with other content in the release v1, which it returns.
func (w *world) withRelease() *messages.Release {
	r := &messages.Release{Directory: "/m/", Name: "v1", Id: strings.Repeat("1", 40), Key: "1"}
	w.gw.byRef = map[string]*messages.Release{r.Name: r, r.Id: r}
	w.stored("/m/a", []byte("plain"))
	w.stored("/m/new", []byte("plain"))
	w.stored(releases.StoredPath(r, "/m/a"), []byte("released"))
	return r
}

func (w *world) readReleased(ref, paths string, headers ...string) reply {
	w.t.Helper()
	return w.do("POST", batchURL+"/read?release="+ref, strings.NewReader(`{"paths":[`+paths+`]}`), headers...)
}

func TestBatchRead_ReadsARelease(t *testing.T) {
	w := inMemory(t, Config{})
	v1 := w.withRelease()
	r := w.readReleased("v1", `"/m/new","/m/a"`)
	assert.Equal(t, []entryOf{{"m/new", "", "not_found"}, {"m/a", "released", ""}}, readTar(t, r.body))
	assert.Equal(t, "v1", r.header.Get(api.HeaderRelease))
	assert.Equal(t, v1.Id, r.header.Get(api.HeaderReleaseID))
	assert.NotContains(t, string(r.body), model.ReleasesDir)
	wantError(t, w.readReleased("v1", `"/m/a","/other"`), 400, "invalid_argument")
	w.gw.byRef = nil
	e := wantError(t, w.readReleased("v1", `"/m/a"`), 404, "not_found")
	assert.Equal(t, model.ReasonNoRelease, e.Error.Details[model.DetailReason])
	w.wantNothingAhead()
}

func TestBatchRead_ReportsAFileAsMissingOnlyIfItsReleaseLacksIt(t *testing.T) {
	for want, meanwhile := range map[string]func(*fakeGateway, *messages.Release){
		"not_found no_release":     func(g *fakeGateway, _ *messages.Release) { g.byRef = nil },
		"conflict partly_mirrored": func(_ *fakeGateway, r *messages.Release) { r.UpstreamFiles = 9 },
		"unavailable": func(g *fakeGateway, r *messages.Release) {
			g.byRef[r.Id] = &messages.Release{Directory: r.Directory, Id: r.Id, Key: "2"}
		},
	} {
		w := inMemory(t, Config{})
		r := w.withRelease()
		w.gw.onStat = func(string) error {
			meanwhile(w.gw, r)
			return nil
		}
		assert.Equal(t, []entryOf{{"m/b", "", want}}, readTar(t, w.readReleased("v1", `"/m/b"`).body))
	}
}

func TestBatchRead_ShowsAReleaseOnlyToThoseWhoMayReadItsFiles(t *testing.T) {
	w := withGrants(t, "/m/sub/")
	w.stored(releases.StoredPath(w.withRelease(), "/m/sub/a"), []byte("granted"))
	r := w.readReleased("v1", `"/other","/m/a","/m/sub/a"`, asJob)
	assert.Equal(t, []entryOf{
		{"other", "", "permission_denied"}, {"m/a", "", "permission_denied"}, {"m/sub/a", "granted", ""},
	}, readTar(t, r.body))
	r = w.readReleased("v1", `"/m/a"`, asJob)
	assert.Equal(t, []entryOf{{"m/a", "", "permission_denied"}}, readTar(t, r.body))
	assert.Empty(t, r.header.Get(api.HeaderReleaseID))
}
