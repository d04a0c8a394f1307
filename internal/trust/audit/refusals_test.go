package audit

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/internal/env"
)

// at is a moment of these tests, seconds after their begin.
func at(seconds float64) time.Time {
	return time.Date(2026, 3, 4, 5, 6, 0, 0, time.UTC).Add(time.Duration(seconds * float64(time.Second)))
}

// stranger is a refusal of somebody without a known token.
func stranger(seconds float64, remote string) api.AuditRecord {
	return api.AuditRecord{
		At: at(seconds), Remote: remote, Method: "GET", Route: "/files", Outcome: "unauthenticated", Status: 401,
		Detail: "not known",
	}
}

// denied is a refusal of a token for its role.
func denied(seconds float64, name, method, route string) api.AuditRecord {
	return api.AuditRecord{
		At: at(seconds), Remote: "10.0.0.1:5", Name: name, Method: method, Route: route,
		Outcome: string(model.CodePermissionDenied), Status: 403,
	}
}

func summed(a api.AuditRecord, from, to float64, n int64) api.AuditRecord {
	a.At, a.Until, a.Repeated = at(from), at(to), n
	return a
}

func refusedLines(t *testing.T, dir string) []api.AuditRecord {
	t.Helper()
	path := filepath.Join(dir, "audit", "refused.log")
	if _, err := os.Stat(path); os.IsNotExist(err) {
		return nil
	}
	return lines(t, path)
}

func TestRefusals_TheFirstHasALineTheOthersOfItsMinuteANumber(t *testing.T) {
	dir := t.TempDir()
	l := openLog(t, dir, io.Discard)
	l.Refuse(stranger(0, "10.0.0.1:5000"))
	l.Flush(at(0))
	first := stranger(0, "10.0.0.1:5000")
	assert.Equal(t, []api.AuditRecord{first}, refusedLines(t, dir), "logged immediately")
	for i := range 1000 {
		l.Refuse(stranger(1+float64(i)/100, fmt.Sprintf("10.0.0.1:%d", 5000+i)))
	}
	l.Flush(at(59))
	assert.Len(t, refusedLines(t, dir), 1, "a flood is not one line a request")
	l.Flush(at(60))
	want := []api.AuditRecord{first, summed(first, 1, 10.99, 1000)}
	assert.Equal(t, want, refusedLines(t, dir))
	l.Refuse(stranger(100, "10.0.0.1:7"))
	l.Refuse(stranger(130, "10.0.0.1:8"))
	l.Flush(at(130))
	want = append(want, summed(first, 100, 130, 2))
	assert.Equal(t, want, refusedLines(t, dir), "repeated refusals get one line per minute")
	l.Flush(at(300))
	assert.Equal(t, want, refusedLines(t, dir), "none came, no line")
	l.Refuse(stranger(301, "10.0.0.1:9"))
	l.Flush(at(301))
	assert.Equal(t, append(want, stranger(301, "10.0.0.1:9")), refusedLines(t, dir),
		"and the next one is logged immediately again")
}

func TestRefusals_WhatMakesTwoOfThemAlike(t *testing.T) {
	nobody := func(remote, route, outcome string) api.AuditRecord {
		return api.AuditRecord{At: at(0), Remote: remote, Method: "GET", Route: route, Outcome: outcome}
	}
	because := func(why string) api.AuditRecord {
		return api.AuditRecord{At: at(0), Remote: "10.0.0.1:1", Outcome: "unauthenticated", Detail: why}
	}
	for _, c := range []struct {
		name  string
		a, b  api.AuditRecord
		alike bool
	}{
		{"another port", stranger(0, "10.0.0.1:1"), stranger(0, "10.0.0.1:2"), true},
		{"another address", stranger(0, "10.0.0.1:1"), stranger(0, "10.0.0.2:1"), false},
		{"another address of one IPv6 network", stranger(0, "[2001:db8::1]:1"),
			stranger(0, "[2001:db8::ffff:2]:1"), true},
		{"another IPv6 network", stranger(0, "[2001:db8::1]:1"), stranger(0, "[2001:db8:0:1::1]:1"), false},
		{"IPv4 in IPv6", stranger(0, "10.0.0.1:1"), stranger(0, "[::ffff:10.0.0.1]:1"), true},
		{"another route, of nobody known", nobody("10.0.0.1:1", "/a", "unauthenticated"),
			nobody("10.0.0.1:1", "/b", "unauthenticated"), true},
		{"another reason, of nobody known", because("a token is needed"), because("it was revoked"), false},
		{"another code", nobody("10.0.0.1:1", "/a", "unauthenticated"), nobody("10.0.0.1:1", "/a", "not_found"), false},
		{"another token", denied(0, "ci", "PUT", "/a"), denied(0, "cd", "PUT", "/a"), false},
		{"another route, of a token", denied(0, "ci", "PUT", "/a"), denied(0, "ci", "PUT", "/b"), false},
		{"another method, of a token", denied(0, "ci", "PUT", "/a"), denied(0, "ci", "GET", "/a"), false},
		{"another tenant that a token asked for", api.AuditRecord{Name: "ci", Outcome: "not_found", Detail: "a"},
			api.AuditRecord{Name: "ci", Outcome: "not_found", Detail: "b"}, true},
		{"the same of a token", denied(0, "ci", "PUT", "/a"), denied(9, "ci", "PUT", "/a"), true},
	} {
		var r refusals
		require.True(t, r.note(&c.a), c.name)
		assert.Equal(t, c.alike, !r.note(&c.b), c.name)
	}
}

// However many callers there are, what is kept of them and written is bounded, and those
// whom nobody knows take no room from those with a token.
func TestRefusals_AreBoundedWhoeverSendsThem(t *testing.T) {
	dir := t.TempDir()
	l := openLog(t, dir, io.Discard)
	const callers = 10_000
	for i := range callers {
		l.Refuse(stranger(1, fmt.Sprintf("10.%d.%d.1:5", i/250, i%250)))
	}
	assert.LessOrEqual(t, len(l.queues[key{class: strangers}].rows), MaxRows+1)
	assert.LessOrEqual(t, len(l.queues[key{class: strangers}].records), MaxRows+1)
	l.Refuse(denied(1, "ci", "PUT", "/files/{path}"))
	l.Flush(at(1))
	reported := refusedLines(t, dir)
	require.Len(t, reported, MaxRows+1)
	assert.Equal(t, "any", reported[MaxRows].Route, "the others together")
	assert.Empty(t, reported[MaxRows].Remote)
	assert.Equal(t, "unauthenticated", reported[MaxRows].Outcome)
	assert.Equal(t, "ci", lines(t, filepath.Join(dir, "audit", "failed.log"))[0].Name)
	l.Flush(at(61))
	reported = refusedLines(t, dir)
	require.Len(t, reported, MaxRows+2)
	assert.Equal(t, int64(callers-MaxRows-1), reported[MaxRows+1].Repeated, "all are counted")
	l.Flush(at(122))
	assert.Empty(t, l.queues, "and forgotten")
}

func TestRefusals_ADeniedChangeIsCountedAndAFailedOneIsListed(t *testing.T) {
	dir := t.TempDir()
	l := openLog(t, dir, io.Discard)
	first := denied(0, "ci", "POST", "/cluster/scrub")
	first.Subject, first.Body, first.RequestID = "/cluster/scrub?…", "{}", "r-1"
	second, conflict, unknown := denied(1, "ci", "POST", "/cluster/scrub"), action(3), action(4)
	conflict.Outcome, conflict.Status = "conflict", 409
	unknown.Outcome, unknown.Status = "unavailable", 503
	for _, a := range []api.AuditRecord{first, second, conflict, conflict, unknown} {
		l.Write(a)
	}
	l.Flush(at(60))
	assert.Equal(t, []api.AuditRecord{first, conflict, conflict, summed(second, 1, 1, 1)},
		lines(t, filepath.Join(dir, "audit", "failed.log")))
	assert.Equal(t, []api.AuditRecord{unknown}, lines(t, filepath.Join(dir, "audit", "audit.log")), "it may be applied")
}

func TestRefusals_WhatIsStillCountedIsWrittenAtTheEnd(t *testing.T) {
	dir := t.TempDir()
	l := openLog(t, dir, io.Discard)
	l.Refuse(stranger(0, "10.0.0.1:1"))
	l.Refuse(stranger(1, "10.0.0.1:1"))
	l.Close()
	assert.Equal(t, []api.AuditRecord{
		stranger(0, "10.0.0.1:1"), summed(stranger(0, "10.0.0.1:1"), 1, 1, 1),
	}, refusedLines(t, dir))
}

func TestRefusals_WhatCannotBeWrittenIsInTheNodesLogAndWarnedOf(t *testing.T) {
	dir := t.TempDir()
	var node bytes.Buffer
	l := openLog(t, dir, &node)
	blocked := filepath.Join(dir, "audit", "refused.log")
	require.NoError(t, os.Mkdir(blocked, 0o700))
	l.Refuse(stranger(0, "10.0.0.1:1"))
	l.Flush(at(0))
	assert.Contains(t, node.String(), "10.0.0.1:1")
	require.Len(t, l.Warnings(), 1)
	assert.Contains(t, l.Warnings()[0], "refusal records are not written to the audit log")
	require.NoError(t, os.Remove(blocked))
	l.Refuse(stranger(1, "10.0.0.2:1"))
	l.Flush(at(1))
	assert.Empty(t, l.Warnings())
}

// A disk may hang. Requests that are refused, and who asks for the status, do not wait for it.
func TestRefusals_NobodyWhoIsRefusedWaitsForTheDisk(t *testing.T) {
	dir := t.TempDir()
	l := openLog(t, dir, io.Discard)
	l.Refuse(stranger(0, "10.9.9.9:1"))
	require.Empty(t, refusedLines(t, dir), "written by who was refused")
	l.seriesOf(key{class: strangers}).mu.Lock() // as a write does that does not come back
	written := make(chan struct{})
	l.Refuse(stranger(0, "10.0.0.1:1"))
	go func() {
		defer close(written)
		l.Flush(at(0))
	}()
	done := make(chan struct{})
	go func() {
		defer close(done)
		for i := range 1000 {
			l.Refuse(stranger(0, fmt.Sprintf("10.0.%d.%d:1", i/250, i%250)))
			l.Warnings()
		}
	}()
	select {
	case <-done:
	case <-time.After(time.Minute):
		t.Error("they wait")
	}
	l.seriesOf(key{class: strangers}).mu.Unlock()
	<-written
	<-done
}

func TestRun_WritesWhatIsRefusedWithoutBeingAsked(t *testing.T) {
	dir := t.TempDir()
	l := Open(env.Live{}, dir, "n-1", discard())
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = l.Run(ctx, env.Live{})
	}()
	l.Refuse(stranger(0, "10.0.0.1:1"))
	want := stranger(0, "10.0.0.1:1")
	want.Node = "n-1"
	require.Eventually(t, func() bool {
		text, err := os.ReadFile(filepath.Join(dir, "audit", "refused.log"))
		return err == nil && bytes.HasSuffix(text, []byte("\n"))
	}, time.Minute, time.Millisecond)
	stop()
	<-ended
	l.Write(action(1))
	l.Close()
	assert.Equal(t, []api.AuditRecord{want}, refusedLines(t, dir))
	assert.Equal(t, "n-1", lines(t, filepath.Join(dir, "audit", "audit.log"))[0].Node, "each line names its node")
}
