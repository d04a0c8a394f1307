package httpapi

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/history"
	"tiercel/cluster/model"
	"tiercel/cluster/warning"
	"tiercel/httpapi/api"
	"tiercel/httpapi/render"
	"tiercel/messages"
)

// Events answers with one event, which shows the query.
func (g *fakeGateway) Events(_ context.Context, q *messages.EventQuery) (*messages.EventPage, bool, error) {
	return &messages.EventPage{Oldest: 1, Newest: uint64(q.Limit), Events: []*messages.EventRow{{
		Id: q.GetAfter() + 1, AtUnixMs: 1000, Kind: messages.EventRow_MASTER_ELECTED, Worker: "n-2", Subject: "n-1",
		Election: &messages.Election{Cause: messages.Election_SILENCE, LeaderlessMs: 1600},
	}}}, g.unchecked, nil
}

func (g *fakeGateway) History(context.Context) (*messages.HistoryPoints, error) {
	return g.history.Points(), nil
}

func answerAt[T any](t *testing.T, w *world, path string) (a T) {
	t.Helper()
	require.NoError(t, json.Unmarshal(w.do("GET", storageURL+path, nil).body, &a))
	return a
}

func TestEvents_AreInWordsAndBadQueriesAreRefused(t *testing.T) {
	w := inMemory(t, Config{})
	assert.Equal(t, api.EventList{OldestID: 1, NewestID: 9, Events: []api.Event{{
		ID: 5, At: render.Timestamp(1000), Kind: "master", Severity: "warning", Text: "n-2 became master after n-1",
		Cause: "the old master stopped answering", WorkerID: "n-2", WritesWaitedMs: 1600,
	}}}, answerAt[api.EventList](t, w, "/cluster/events?after=4&limit=9"))
	for _, bad := range []string{
		"/cluster/events?after=-1", "/cluster/events?limit=0", "/cluster/events?limit=1001", "/cluster/events?from=1",
		"/cluster/history?range=week", "/cluster/history?step=1", "/whoami?token=1",
	} {
		wantError(t, w.do("GET", storageURL+bad, nil), 400, "invalid_argument")
	}
}

func (g *fakeGateway) Actors(_ context.Context, nodes []string) [][]*messages.ActorInfo {
	return make([][]*messages.ActorInfo, len(nodes))
}

func TestHistory_CountsRequestsAboutFilesAndNoOthers(t *testing.T) {
	w := inMemory(t, Config{})
	w.put("/a", make([]byte, 100_000))
	w.get("/a")
	w.get("/gone")
	all := []api.Grant{{Prefix: "/", Actions: model.AllActions.Names()}}
	assert.Equal(t, api.Identity{Name: "anybody", Role: "admin", Grants: all}, answerAt[api.Identity](t, w, "/whoami"))
	w.gw.history.Add(&messages.HistoryPoint{AtUnixMs: 10_000, CoveredMs: 10_000, Traffic: w.server.TakeTraffic()})
	p := answerAt[api.History](t, w, "/cluster/history?range=hour").Points[0]
	assert.Equal(t, []float64{0.1, 0.2}, []float64{p.REST.Writes.PerSecond, p.REST.Reads.PerSecond})
	assert.InDelta(t, 10_000, p.REST.Writes.BytesPerSecond, 500)
	assert.NotNil(t, p.REST.Reads.P99Ms)
	assert.Zero(t, p.S3)
	assert.Zero(t, history.Requests(w.server.TakeTraffic()[history.RESTReads]), "each request is taken once")
}

func TestStatus_ForecastsAndHasEachWarningOnceTheWorstFirst(t *testing.T) {
	expired := warning.CertificateExpired.Newf("expired")
	w := inMemory(t, Config{Warnings: func() []*messages.Warning { return []*messages.Warning{expired} }})
	w.gw.status = func() (*messages.ClusterStatusReply, error) {
		return &messages.ClusterStatusReply{
			State: "healthy", Warnings: append(warning.UpgradeNotFinalized.Each("held"), expired),
			Capacity: []*messages.CapacityReport{{DiskType: "ssd", FreeBytes: 120}, {DiskType: "hdd", FreeBytes: 120}},
		}, nil
	}
	for i := range 24 {
		w.gw.history.Add(&messages.HistoryPoint{
			AtUnixMs: time.Now().Add(time.Duration(i-23) * history.Day.Step).UnixMilli(),
			Disks:    []*messages.HistoryPoint_Disks{{Type: "ssd", UsedBytes: uint64(i)}},
		})
	}
	s := answerAt[api.ClusterStatus](t, w, "/cluster/status")
	assert.Nil(t, s.Capacity.ByDiskType["hdd"].ForecastFullAt)
	assert.WithinDuration(t, time.Now().Add(10*time.Hour),
		s.Capacity.ByDiskType["ssd"].ForecastFullAt.Time(), 3*time.Hour)
	assert.WithinDuration(t, time.Now().Add(20*time.Hour), s.Capacity.ForecastFullAt.Time(), 3*time.Hour)
	var codes []string
	for _, w := range s.Warnings {
		codes = append(codes, w.Code)
	}
	assert.Equal(t, []string{"certificate_expired", "full_soon", "upgrade_not_finalized"}, codes)
}
