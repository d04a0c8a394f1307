package tiercel

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/clients/go/clienttest"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

var (
	cursorExpired = clienttest.Answer{Status: 410, Body: "cursor_expired"}
	accessDenied  = clienttest.Answer{Status: 403, Body: "permission_denied"} // ends a watch
)

// changePage returns a page with a put of each path. The cursor of a put is its path with "after" before it.
func changePage(cursor string, paths ...string) clienttest.Answer {
	page := api.Changes{Cursor: cursor}
	for _, path := range paths {
		page.Changes = append(page.Changes, api.Change{Cursor: "after" + path, Type: api.ChangePut, Path: path})
	}
	body, _ := json.Marshal(page)
	return clienttest.Answer{Body: string(body)}
}

// watchAll returns the type, path and cursor of each event below /d/, and then the code of the final error.
func watchAll(t *testing.T, c *Client, o WatchOptions) (lines []string) {
	for e, err := range c.Watch(t.Context(), "/d/", o) {
		if err != nil {
			e.Type = string(model.CodeOf(err))
		}
		lines = append(lines, strings.Join(strings.Fields(e.Type+" "+e.Path+" "+e.Cursor), " "))
	}
	return lines
}

// cursorsSent returns the parameter "after" of each request that got a canned response.
func cursorsSent(t *testing.T, s *clienttest.Server) (cursors []string) {
	for _, asked := range s.Asked {
		_, text, _ := strings.Cut(asked.Line, "?")
		query, err := url.ParseQuery(text)
		require.NoError(t, err)
		cursors = append(cursors, query.Get("after"))
	}
	return cursors
}

func TestWatch_YieldsListingsChangesAndOnlySafeCursors(t *testing.T) {
	const listing = "listing_begins, listed /d/a, listed /d/b, listing_ends, "
	for name, test := range map[string]struct {
		options WatchOptions
		answers []clienttest.Answer
		events  string
		sent    []string
	}{
		"without a cursor it lists first": {
			answers: []clienttest.Answer{changePage("1"), changePage("2", "/d/b", "/d/c")},
			events:  listing + "checkpoint 1, put /d/b after/d/b, put /d/c after/d/c, checkpoint 2",
			sent:    []string{"", "1", "2"},
		},
		"an empty page is a checkpoint only if its cursor has advanced": {
			options: WatchOptions{After: "1"},
			answers: []clienttest.Answer{changePage("1"), changePage("5")},
			events:  "checkpoint 5",
			sent:    []string{"1", "1", "5"},
		},
		"each expiry causes a listing": {
			options: WatchOptions{After: "1"},
			answers: []clienttest.Answer{cursorExpired, changePage("7"), {Status: 410}, changePage("9")},
			events:  listing + "checkpoint 7, " + listing + "checkpoint 9",
			sent:    []string{"1", "", "7", "", "9"},
		},
		"with ChangesOnly it begins now": {
			options: WatchOptions{ChangesOnly: true},
			answers: []clienttest.Answer{changePage("1"), changePage("2", "/d/c")},
			events:  "checkpoint 1, put /d/c after/d/c, checkpoint 2",
			sent:    []string{"", "1", "2"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := clienttest.New(t)
			s.PageLimit = 1
			for _, path := range []string{"/d/a", "/d/b", "/other"} {
				s.Store(path, "x")
			}
			s.Say("GET /changes", append(test.answers, accessDenied)...)
			events := watchAll(t, newClient(t, s, time.Minute), test.options)
			assert.Equal(t, test.events+", permission_denied", strings.Join(events, ", "))
			assert.Equal(t, test.sent, cursorsSent(t, s))
			assert.Equal(t, "GET "+basePath+"/changes", s.Requests[0], "the cursor is taken before the listing")
		})
	}
}

func TestWatch_ReportsAnExpiryIfItMayNotList(t *testing.T) {
	s := clienttest.New(t)
	s.Say("GET /changes", changePage("1"), cursorExpired, accessDenied)
	assert.Equal(t, []string{"checkpoint 1", "cursor_expired"},
		watchAll(t, newClient(t, s, time.Minute), WatchOptions{ChangesOnly: true}))
}

func TestWatch_RepeatsACallThatGaveUpAtTheSamePage(t *testing.T) {
	s := clienttest.New(t)
	s.PageLimit = 1
	s.Store("/d/a", "x")
	s.Store("/d/b", "x")
	s.Say("GET /changes", changePage("1"), changePage("2", "/d/c"), accessDenied)
	// Each request fails twice. The first pause of a call would exceed StaleTimeout, so it gives up after a stale read.
	s.Fault = func(*http.Request) clienttest.Fault {
		return []clienttest.Fault{{}, {ResetFirst: true}, {Status: 404, Unchecked: true}}[len(s.Requests)%3]
	}
	c, err := New(Options{Server: s.URL, StaleTimeout: time.Nanosecond, BackOff: time.Millisecond})
	require.NoError(t, err)
	defer c.Close()
	assert.Equal(t, []string{
		"listing_begins", "listed /d/a", "listed /d/b", "listing_ends", "checkpoint 1", "put /d/c after/d/c",
		"checkpoint 2", "permission_denied",
	}, watchAll(t, c, WatchOptions{}))
}

func TestWatch_RejectsAStaleListingEvenWithAllowStale(t *testing.T) {
	s := clienttest.New(t)
	s.Say("GET /changes", changePage("1"), accessDenied)
	s.Say("GET /files", clienttest.Answer{Body: `{"files":[{"path":"/d/stale"}]}`},
		clienttest.Answer{Body: `{"files":[{"path":"/d/current"}]}`})
	s.Fault = func(*http.Request) clienttest.Fault { return clienttest.Fault{Unchecked: len(s.Requests) == 2} }
	assert.Equal(t,
		[]string{"listing_begins", "listed /d/current", "listing_ends", "checkpoint 1", "permission_denied"},
		watchAll(t, staleClient(t, Options{Server: s.URL, AllowStale: true}), WatchOptions{}))
}

func TestWatch_ContinuesOnAnotherServer(t *testing.T) {
	first := clienttest.New(t)
	first.Say("GET /changes", changePage("2", "/d/a"), clienttest.Answer{Status: 503, Body: "no_master"})
	second := clienttest.New(t)
	second.Say("GET /changes", changePage("3", "/d/b"), accessDenied)
	c, err := New(Options{Server: first.URL + "," + second.URL})
	require.NoError(t, err)
	defer c.Close()
	assert.Equal(t,
		[]string{"put /d/a after/d/a", "checkpoint 2", "put /d/b after/d/b", "checkpoint 3", "permission_denied"},
		watchAll(t, c, WatchOptions{After: "1"}))
	assert.Equal(t, []string{"2", "3"}, cursorsSent(t, second))
}

func TestWatch_FailsIfNoServerHasEverListened(t *testing.T) {
	c, err := New(Options{Server: "127.0.0.1:1"})
	require.NoError(t, err)
	defer c.Close()
	assert.Equal(t, []string{"unavailable"}, watchAll(t, c, WatchOptions{}))
}

func TestWatch_EndsWithItsContextOrItsLoop(t *testing.T) {
	s := clienttest.New(t)
	s.Say("GET /changes", changePage("1"))
	c := newClient(t, s, time.Minute)
	for range c.Watch(t.Context(), "/d/", WatchOptions{}) {
		break // a further event would panic
	}
	assert.Equal(t, 1, s.Count("GET"))

	ctx, cancel := context.WithCancel(t.Context())
	s.Fault = func(*http.Request) clienttest.Fault { return clienttest.Fault{Before: cancel, Stall: true} }
	assert.ErrorIs(t, firstError(c.Watch(ctx, "/d/", WatchOptions{After: "1"})), context.Canceled)
}

func TestChanges_TheWaitDoesNotCountAsAStall(t *testing.T) {
	const timeout = 20 * time.Millisecond
	s := clienttest.New(t)
	s.Say("GET /changes", changePage("2", "/d/a"))
	s.Fault = func(*http.Request) clienttest.Fault {
		return clienttest.Fault{Before: func() { <-time.After(10 * timeout) }}
	}
	page, err := newClient(t, s, timeout).Changes(t.Context(), "/d/", "1", time.Hour)
	require.NoError(t, err)
	assert.Len(t, page.Changes, 1)
	assert.Equal(t, 1, s.Count("GET"))
	assert.Regexp(t, `wait=(1h|59m)`, s.Asked[0].Line)

	s.Fault = func(*http.Request) clienttest.Fault { return clienttest.Fault{Stall: true} }
	_, err = newClient(t, s, timeout).Changes(t.Context(), "/d/", "1", timeout)
	assert.Equal(t, model.CodeDeadlineExceeded, model.CodeOf(err), "a server that stays silent after the wait")
}
