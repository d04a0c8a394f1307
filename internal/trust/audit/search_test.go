package audit

import (
	"context"
	"errors"
	"io"
	"math"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/httpapi/api"
	"tiercel/internal/env"
)

func TestSearch_PagesHaveEachRecordOfATenantOnceAndNameMissingNodes(t *testing.T) {
	logs := map[string]*Log{}
	for _, node := range []string{"a", "b"} {
		logs[node] = Open(env.Live{}, t.TempDir(), node, discard())
		logs[node].unit, logs[node].sequence = 1<<10, 1<<52 // the nodes use the same sequences
	}
	var want, got []string
	for n := range 120 {
		a := by([]string{"acme", "other", ""}[n%3], "p", api.AuditRoutine, n)
		if a.Operator = a.Tenant == ""; a.Operator && n%5 == 0 {
			a.Affected = "acme"
		}
		logs[[]string{"b", "a"}[n%2]].Write(a)
		if a.Tenant+a.Affected == "acme" {
			want = slices.Insert(want, 0, a.Subject)
		}
	}
	call := func(ctx context.Context, node string, request []byte) ([]byte, error) {
		if logs[node] == nil {
			return nil, errors.New("down")
		}
		return logs[node].Serve(ctx, request)
	}
	for q := (api.AuditQuery{AuditFilter: Filter{Tenant: "acme"}, Before: math.MaxInt64, Limit: 5}); q.Before > 0; {
		page, err := logs["a"].Search(t.Context(), q, []string{"a", "b", "c"}, call)
		require.NoError(t, err)
		assert.Equal(t, []string{"c"}, page.Unreachable)
		assert.LessOrEqual(t, len(page.Records), q.Limit+1)
		for _, a := range page.Records {
			got = append(got, a.Subject)
		}
		q.Before, _ = strconv.ParseInt(page.NextCursor, 10, 64)
	}
	assert.Equal(t, want, got)
}

func TestSearch_ReadsALimitedPartForOnePage(t *testing.T) {
	l := openLog(t, t.TempDir(), io.Discard)
	l.Write(by("", "wanted", api.AuditRoutine, 0))
	other := by("", "other", api.AuditRoutine, 1)
	other.Body = strings.Repeat("x", 64<<10)
	for range maxScanBytes / 2 / len(other.Body) {
		l.write(l.seriesOf(keyOf(&other)), other)
	}
	q := api.AuditQuery{AuditFilter: Filter{Principal: "wanted", Kind: api.AuditRoutine}, Before: math.MaxInt64,
		Limit: 9}
	for found := range 2 {
		page, err := l.search(t.Context(), q)
		require.NoError(t, err)
		assert.Len(t, page.Records, found)
		q.Before = page.Next
	}
	assert.Zero(t, q.Before)
}

func TestDeliver_OutlastsAnOutageAndARestartAndReportsAGap(t *testing.T) {
	statuses, bodies := make(chan int, 1), make(chan []byte, 1)
	collector := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		bodies <- body
		w.WriteHeader(<-statuses)
	}))
	defer collector.Close()
	dir := t.TempDir()
	restart := func(records, status int) (received int, warnings string) {
		l := openLog(t, dir, io.Discard)
		l.seriesOf(key{routine, "acme"}).size.Store(8 << 10)
		for n := range records {
			l.Write(by("acme", "p", api.AuditRoutine, n))
		}
		statuses <- status
		l.deliver(t.Context(), ToURL(collector.URL, ""), l.readDelivered())
		require.Len(t, bodies, 1)
		return strings.Count(string(<-bodies), "\n"), strings.Join(l.Warnings(), " ")
	}
	restart(3, 200)
	_, warnings := restart(10, 503)
	assert.Contains(t, warnings, "not delivered")
	received, warnings := restart(1, 204)
	assert.Equal(t, 11, received)
	assert.Empty(t, warnings)
	_, warnings = restart(100, 200)
	assert.Contains(t, warnings, "dropped")
}
