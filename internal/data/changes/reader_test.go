package changes

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/internal/env"
	"tiercel/messages"
)

// oneFeed is a catalog with a feed of "/". Each call takes a random time before and after its effect.
type oneFeed struct {
	mu               sync.Mutex
	paths            []string
	changed          chan struct{}
	queryErr, askErr error
	queries, asks    int
}

func travel() { time.Sleep(rand.N(4 * time.Millisecond)) }

func cursor(number int) *messages.ChangeCursor {
	return &messages.ChangeCursor{Feed: 1, Number: uint64(number)}
}

// with calls fn with the lock held, and then answers a waiting Ask.
func (f *oneFeed) with(fn func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	fn()
	close(f.changed)
	f.changed = make(chan struct{})
}

func (f *oneFeed) write(paths ...string) { f.with(func() { f.paths = append(f.paths, paths...) }) }

func (f *oneFeed) Query(_ context.Context, q *messages.Query) (*messages.QueryReply, error) {
	travel()
	defer travel()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.queries++
	m := q.GetChanges()
	const passed = 10
	end := min(len(f.paths), int(m.After.Number)+passed)
	page := &messages.ChangesPage{FeedPrefix: "/", Cursor: cursor(end), More: end < len(f.paths)}
	for i := int(m.After.Number); i < end; i++ {
		if strings.HasPrefix(f.paths[i], m.Prefix) {
			change := &messages.Change{Cursor: cursor(i + 1), Row: &messages.ChangeRow{Path: f.paths[i]}}
			page.Changes = append(page.Changes, change)
		}
	}
	return &messages.QueryReply{Changes: page}, f.queryErr
}

func (f *oneFeed) Ask(ctx context.Context, request messages.Headed) (messages.Answer, error) {
	travel()
	defer travel()
	since := request.(*messages.AwaitChanges).Since
	f.mu.Lock()
	defer f.mu.Unlock()
	f.asks++
	if since != nil && int(since.Index) == len(f.paths) && f.askErr == nil {
		changed := f.changed
		f.mu.Unlock()
		env.Live{}.WaitFor(ctx, time.Second, changed)
		f.mu.Lock()
	}
	now := &messages.LogPosition{Index: uint64(len(f.paths))}
	reply := &messages.AwaitChangesReply{Position: now, All: since == nil}
	if int(since.GetIndex()) < len(f.paths) {
		reply.Feeds = []uint64{1}
	}
	return reply, f.askErr
}

// withReader runs a test on virtual time.
func withReader(t *testing.T, test func(*testing.T, *oneFeed, *Reader)) {
	synctest.Test(t, func(t *testing.T) {
		f := &oneFeed{changed: make(chan struct{})}
		r := NewReader(f, env.Live{})
		ctx, cancel := context.WithCancel(t.Context())
		wait := env.Live{}.Go(func() { _ = r.Run(ctx, env.Live{}) })
		defer wait()
		defer cancel()
		test(t, f, r)
	})
}

func waitFor(prefix string) Request {
	return Request{Prefix: prefix, After: cursor(0), Wait: time.Minute}
}

func TestRead_EveryConsumerGetsEachOfItsChangesOnceAndPromptly(t *testing.T) {
	for range 200 {
		withReader(t, func(t *testing.T, f *oneFeed, r *Reader) {
			prefixes := []string{"/a/", "/a/", "/b/", "/", "/c/"}
			got := make([][]string, len(prefixes))
			var consumers sync.WaitGroup
			for i, prefix := range prefixes {
				consumers.Go(func() {
					req := waitFor(prefix)
					req.Limit = uint32(i)
					for len(got[i]) == 0 || !strings.HasSuffix(got[i][len(got[i])-1], "/c/end") {
						travel()
						page, err := r.Read(t.Context(), req)
						require.NoError(t, err)
						require.NotEmpty(t, page.Changes, "a wake-up was lost")
						for _, change := range page.Changes {
							got[i] = append(got[i], change.Row.Path)
						}
						req.After = page.Cursor
					}
				})
			}
			for range 30 {
				time.Sleep(rand.N(20 * time.Millisecond))
				for range 1 + 14*(rand.N(8)/7) {
					f.write(fmt.Sprint(prefixes[1+rand.N(2)], len(f.paths)))
				}
			}
			for _, end := range []string{"/a/c/end", "/b/c/end", "/c/end"} {
				f.write(end)
			}
			written := time.Now()
			consumers.Wait()
			assert.Less(t, time.Since(written), 500*time.Millisecond)
			for i, prefix := range prefixes {
				var want []string
				for _, path := range f.paths {
					if strings.HasPrefix(path, prefix) {
						want = append(want, path)
					}
				}
				require.Equal(t, want[:len(got[i])], got[i])
			}
		})
	}
}

func TestRead_IdleConsumersShareTheirQueriesAndPassOtherChanges(t *testing.T) {
	withReader(t, func(t *testing.T, f *oneFeed, r *Reader) {
		var consumers sync.WaitGroup
		for i := range 100 {
			consumers.Go(func() {
				page, err := r.Read(t.Context(), waitFor([]string{"/quiet/", "/last/"}[i%2]))
				assert.NoError(t, err)
				assert.Len(t, page.Changes, i%2)
				assert.EqualValues(t, 21, page.Cursor.Number)
			})
		}
		time.Sleep(time.Second)
		f.with(func() { f.queries = 0 })
		for range 20 {
			f.write("/busy/x")
			time.Sleep(time.Second)
		}
		f.write("/last/x")
		consumers.Wait()
		assert.Equal(t, 21, f.queries)

		time.Sleep(2 * time.Second)
		f.with(func() { f.asks = 0 })
		time.Sleep(time.Minute)
		f.with(func() { assert.Zero(t, f.asks, "nobody waits") })
	})
}

func TestRead_NeedsNoQueryOnlyAtTheEndOfAFeedThatTheNodeFollows(t *testing.T) {
	withReader(t, func(t *testing.T, f *oneFeed, r *Reader) {
		var other sync.WaitGroup
		other.Go(func() { _, _ = r.Read(t.Context(), Request{Prefix: "/a/", After: cursor(0), Wait: time.Hour}) })
		time.Sleep(time.Second)
		for name, test := range map[string]struct {
			change  func(*Request)
			queries int
		}{
			"the same cursor": {func(*Request) {}, 0},
			"a short wait":    {func(req *Request) { req.Wait = time.Second }, 1},
			"another tenant":  {func(req *Request) { req.Tenant = "other" }, 1},
			"another history": {func(req *Request) { req.After.History = 1 }, 1},
			"another feed's":  {func(req *Request) { req.Prefix = "" }, 1},
		} {
			f.with(func() { f.queries = 0 })
			req := waitFor("/b/")
			test.change(&req)
			_, err := r.Read(t.Context(), req)
			require.NoError(t, err)
			f.with(func() { assert.Equal(t, test.queries, f.queries, name) })
		}
		r.EndWaits()
		other.Wait()
	})
}

func TestRead_AWaitEnds(t *testing.T) {
	noMaster := model.Errorf(model.CodeNoMaster, "test", "no master")
	expired := model.Errorf(model.CodeCursorExpired, "test", "removed")
	for name, test := range map[string]struct {
		event   func(*oneFeed, *Reader, context.CancelFunc)
		changes int
		err     error
	}{
		"with its context": {err: context.Canceled,
			event: func(_ *oneFeed, _ *Reader, cancel context.CancelFunc) { cancel() }},
		"at a shutdown": {event: func(_ *oneFeed, r *Reader, _ context.CancelFunc) { r.EndWaits() }},
		"with the error of its feed": {err: expired, event: func(f *oneFeed, _ *Reader, _ context.CancelFunc) {
			f.with(func() { f.queryErr = expired })
			f.write("/other")
		}},
		"with a change, even without hints": {changes: 1, event: func(f *oneFeed, _ *Reader, _ context.CancelFunc) {
			f.with(func() { f.askErr = noMaster })
			f.write("/a/x")
		}},
	} {
		withReader(t, func(t *testing.T, f *oneFeed, r *Reader) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			began := time.Now()
			time.AfterFunc(5*time.Second, func() { test.event(f, r, cancel) })
			page, err := r.Read(ctx, waitFor("/a/"))
			assert.Equal(t, test.err, err, name)
			assert.Len(t, page.GetChanges(), test.changes, name)
			assert.InDelta(t, 5.5, time.Since(began).Seconds(), 0.5, name)
		})
	}
}
