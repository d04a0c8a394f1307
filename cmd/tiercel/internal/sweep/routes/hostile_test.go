package routes

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/httpapi/parse"
)

func TestRepeats_EveryRouteRejectsTooManyItemsBeforeAnyWork(t *testing.T) {
	t.Parallel()
	r := newRig(t, options{})
	list := func(name, item string) string {
		return name + ": " + strings.Repeat(item, parse.MaxListItems+1) + "\r\n"
	}
	r.each(r.examples(), func(e example) {
		q := e.make()
		head, joint := r.head(q), "?"
		if strings.Contains(q.line, "?") {
			joint = "&"
		}
		r.awaitIdle()
		r.calls.restart(0)
		for name, hostile := range map[string]string{
			"lines":      head + strings.Repeat("A: b\r\n", parse.MaxHeaderLines),
			"digests":    head + list("Digest", "md5=1B2M2Y8AsgTpgAmY7PhCfg==,"),
			"cookies":    head + list("Cookie", "a=b; "),
			"any list":   head + list("Want-Anything", "a,"),
			"parameters": strings.Replace(head, " HTTP/", joint+strings.Repeat("a&", parse.MaxParameters)+" HTTP/", 1),
		} {
			got := r.open(q, hostile+withLength(q).whole).finish(q)
			assert.Equal(r.t, 400, got.status, name)
			if !strings.HasPrefix(q.line, "HEAD") {
				assert.Regexp(r.t, `more than \d+ (header fields|items|parameters)`, got.body, name)
			}
		}
		assert.Empty(r.t, changes(r.calls.restart(0)))
	})
}

// Each call to the cluster panics in turn. Many are made on other goroutines, or after the handler has returned.
func TestPanics_EveryRouteSurvivesThemAndReleasesWhatItHolds(t *testing.T) {
	t.Parallel()
	r := newRig(t, options{})
	injected := 0
	r.each(r.examples(), func(e example) {
		q := e.make()
		for nth := 1; ; nth++ {
			r.awaitIdle()
			r.calls.restart(nth)
			began := time.Now()
			r.send(q)
			require.Less(r.t, time.Since(began), patience/4, "the request hangs after a panic in call %d", nth)
			r.awaitIdle()
			if len(r.calls.restart(0)) < nth {
				break
			}
			injected++
		}
	})
	assert.Greater(t, injected, 300)
	r.put("/last", content)
	assert.Equal(t, content, r.must(request{line: "GET " + base + "/files/last"}).body)
}

func TestListings_OnlyAFewAreBuiltAtATime(t *testing.T) {
	t.Parallel()
	const turns, clients = 3, 12 // of the four that this memory allows, a principal gets three
	const paths = 20
	r := newRig(t, options{batchMemory: 16 << 20})
	r.examples() // they create the bucket and the repository
	for _, q := range []request{
		{line: "GET " + base + "/files"}, {line: "GET " + base + "/versions?prefix=/"},
		{line: "GET " + repo + "/tree/main"}, {line: "GET /pail", service: "s3"},
		{line: "GET /pail?versions", service: "s3"},
		{line: "POST " + base + "/batch/stat", body: `{"paths":[` + strings.Repeat(`"/a",`, paths-1) + `"/a"]}`},
	} {
		r.put("/pail/key", "content")
		var pages atomic.Int64
		call, want := "List", int64(turns)
		if q.body != "" {
			call, want = "Stat", turns*paths
		}
		proceed := make(chan struct{})
		r.calls.mu.Lock()
		r.calls.onReply = func(name, path string) {
			if name == call && (call == "List" || path == "/a") {
				pages.Add(1)
				<-proceed
			}
		}
		r.calls.mu.Unlock()
		var waiting []connection
		for range clients {
			waiting = append(waiting, r.open(q, r.head(q)+withLength(q).whole))
		}
		require.Eventually(t, func() bool { return r.server.InUse().Requests == clients && pages.Load() >= want },
			patience, time.Millisecond, q.line)
		r.must(request{line: "GET " + base + "/files/pail/key"}) // a download needs no turn
		assert.EqualValues(t, want, pages.Load(), q.line)
		close(proceed)
		for i, c := range waiting {
			assert.Equal(t, 200, c.finish(q).status, fmt.Sprint(q.line, i))
		}
		r.awaitIdle()
	}
}
