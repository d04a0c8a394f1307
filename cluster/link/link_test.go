package link

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// healthy returns the source's end of a one-way link from "a" to "b" that is in sync. b's clock is far ahead.
func healthy() (*messages.LinkRow, *messages.LinkSite) {
	site := func(name string, now int64) *messages.LinkSite {
		return &messages.LinkSite{
			Cluster: name, Generation: 1, Origin: 1, NowUnixMs: now, SentUntilUnixMs: now,
			Queues: []*messages.LinkBacklog{{}, {}, {}, {}, {}},
		}
	}
	own, peer := site("a", 100_000), site("b", 9e9)
	terms := &messages.LinkTerms{Role: &messages.LinkRole{Epoch: 1, Source: "a"}, Settings: &messages.LinkSettings{}}
	walk := NextWalk(nil, terms, own, peer)
	walk.StartedUnixMs, walk.EndedUnixMs = 93_000, 99_000
	return &messages.LinkRow{
		Scope: &messages.LinkScope{Founder: "a"}, Terms: terms, Peer: "b", Dial: &messages.LinkDial{},
		Report: &messages.LinkReport{Peer: peer, AtUnixMs: own.NowUnixMs, Walk: walk},
	}, own
}

type (
	row  = *messages.LinkRow
	site = *messages.LinkSite
)

func TestStatus_SaysInSyncOnlyWhenNothingCanBeMissing(t *testing.T) {
	for name, c := range map[string]struct {
		change     func(row, site)
		state      string
		lag, until int64
	}{
		"all is sent": {func(row, site) {}, StateInSync, 0, 100_000},
		"a change waits": {func(_ row, s site) {
			s.Queues[0].Files, s.SentUntilUnixMs = 1, 98_000
		}, StateSyncing, 2000, 98_000},
		"a file is held": {func(_ row, s site) {
			s.Queues[4].Files, s.SentUntilUnixMs = 1, 98_000
		}, StateHeld, 2000, 98_000},
		"the first walk runs": {func(r row, _ site) { r.Report.Walk.EndedUnixMs = 0 }, StateCopying, 7000, 0},
		"its files are not sent": {func(_ row, s site) {
			s.Queues[3].Files, s.SentUntilUnixMs = 1, 0
		}, StateCopying, 7000, 0},
		"the peer was recovered": {func(r row, _ site) { r.Report.Peer.Generation++ }, StateCopying, 7000, 0},
		"it has a new master":    {func(r row, _ site) { r.Report.Peer.Origin++ }, StateComparing, 0, 100_000},
		"a target hears nothing": {func(r row, _ site) {
			r.Terms.Role.Source, r.Report.AtUnixMs = "b", 40_000
		}, StateDisconnected, 60_000, 40_000},
		"the old source still owes a file": {func(r row, _ site) {
			r.Report.Peer.Queues[1].Files, r.Report.Peer.NowUnixMs, r.Report.Peer.SentUntilUnixMs = 1, 100_000, 70_000
		}, StateSyncing, 30_000, 70_000},
		"it has not been heard since the promotion": {func(r row, _ site) {
			r.Terms.Role = &messages.LinkRole{Epoch: 4, Source: "a", Promoted: true}
			r.Report.AtUnixMs, r.Report.Peer.NowUnixMs, r.Report.Peer.SentUntilUnixMs = 70_000, 70_000, 70_000
		}, StateDisconnected, 30_000, 70_000},
		"there was no report yet": {func(r row, _ site) {
			r.Report.Peer, r.Report.Walk = nil, nil
		}, StateCopying, 0, 0},
	} {
		r, s := healthy()
		c.change(r, s)
		got := Status(r, s)
		assert.Equal(t, []any{c.state, c.lag, c.until}, []any{
			got.State, int64(got.LagMs), got.CompleteUntilUnixMs,
		}, name)
	}
}

func TestHandOver_WaitsUntilTheSourceHasStoppedAndSentEverything(t *testing.T) {
	for name, change := range map[string]func(row, site){
		"":                            func(row, site) {},
		"it still takes writes":       func(r row, _ site) { r.Terms.Role.Switching = false },
		"this is the target":          func(r row, _ site) { r.Terms.Role.Source = "b" },
		"a file is held":              func(_ row, s site) { s.Queues[4].Files = 1 },
		"a walk runs":                 func(r row, _ site) { r.Report.Walk.EndedUnixMs = 0 },
		"the target has a new master": func(r row, _ site) { r.Report.Peer.Origin++ },
	} {
		r, s := healthy()
		r.Terms.Role.Switching = true
		change(r, s)
		role := HandOver(&messages.LinkPage{Link: r, Site: s}, r.Report.Peer, r.Report.Walk)
		assert.Equal(t, name == "", role != nil, name)
	}
}

func TestMerge_GivesBothClustersTheSameTerms(t *testing.T) {
	ascending := []*messages.LinkTerms{
		{Role: &messages.LinkRole{Epoch: 2, Source: "b", Switching: true},
			Settings: &messages.LinkSettings{}},
		{Role: &messages.LinkRole{Epoch: 2, Source: "a"},
			Settings: &messages.LinkSettings{BytesPerSecond: 1}},
		{Role: &messages.LinkRole{Epoch: 2, Source: "b"},
			Settings: &messages.LinkSettings{BytesPerSecond: 1, Compares: 1}},
		{Role: &messages.LinkRole{Epoch: 2, Source: "a", Promoted: true},
			Settings: &messages.LinkSettings{LimitRevision: 1, Compares: 1, Paused: true}},
		{Role: &messages.LinkRole{Epoch: 3, Source: "a"},
			Settings: &messages.LinkSettings{PauseRevision: 1, LimitRevision: 1, Compares: 1}},
	}
	for i, a := range ascending {
		for j, b := range ascending {
			assert.True(t, proto.Equal(ascending[max(i, j)], Merge(a, b)), "%d and %d", i, j)
		}
	}
}

func TestMerge_AChangeOfOneSettingUndoesNoOther(t *testing.T) {
	type settings = messages.LinkSettings
	west := &settings{Paused: true}
	east := Edited(west, func(s *settings) { s.Paused = false })
	for range 3 {
		west = Edited(west, func(s *settings) { s.Compares++ })
		west = Edited(west, func(s *settings) { s.BytesPerSecond = 9 })
	}
	want := &settings{PauseRevision: 1, BytesPerSecond: 9, LimitRevision: 3, Compares: 3}
	assert.True(t, proto.Equal(want, mergeSettings(east, west)))
	assert.True(t, proto.Equal(want, mergeSettings(west, east)))
	assert.True(t, mergeSettings(east, Edited(west, func(s *settings) { s.Paused = true })).Paused)
}

func TestScope_IsWholeDirectoriesOutsideOfTheClustersOwn(t *testing.T) {
	assert.Equal(t, []string{"/a-b/", "/a/"}, Directories([]string{"/a/x", "/a", "/a-b/", "/a/"}))
	for _, prefix := range []string{"", "a", "/a//b", "/.s3", "/lost+found/x"} {
		assert.Error(t,
			CheckScope(&messages.LinkScope{Name: "n", Tenant: "t", Prefixes: Directories([]string{prefix})}), prefix)
	}
	all := &messages.LinkScope{Tenant: "t", Prefixes: Directories(nil)}
	assert.True(t, Covers(all, "t", "/a"))
	assert.False(t, Covers(all, "other", "/a"))
	assert.False(t, Covers(all, "t", ConflictPath("n", "/a", 1)))
}

func TestConflictPath_OfALongPathIsValidAndUnique(t *testing.T) {
	long := "/" + strings.Repeat("ä/", 340)
	for _, name := range []string{"n", "nn", "nnn"} {
		assert.NoError(t, model.CheckPath(ConflictPath(name, long+"a", 1)))
		assert.NotEqual(t, ConflictPath(name, long+"a", 1), ConflictPath(name, long+"b", 1))
	}
}

func TestOverlap_IsFoundInEitherOrder(t *testing.T) {
	outer, inner := &messages.LinkScope{Prefixes: []string{"/a/"}}, &messages.LinkScope{Prefixes: []string{"/a/b/"}}
	assert.True(t, Overlap(outer, inner))
	assert.True(t, Overlap(inner, outer))
}

func TestWritable_EndsWhenASwitchBegins(t *testing.T) {
	r, _ := healthy()
	assert.True(t, Writable(r))
	r.Terms.Role.Switching = true
	assert.False(t, Writable(r), "the source must stop taking writes")
}

func TestNextWalk_BeginsWhenAnOperatorAsksForAComparison(t *testing.T) {
	r, s := healthy()
	r.Terms.Settings.Compares++
	assert.NotNil(t, NextWalk(r.Report.Walk, r.Terms, s, r.Report.Peer))
}
