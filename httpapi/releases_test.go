package httpapi

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/messages"
)

func (g *fakeGateway) ChangeRelease(_ context.Context, m *messages.ChangeRelease) (*messages.CommandResult, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.releaseAsked = m
	return &messages.CommandResult{Release: &messages.Release{Directory: m.Directory, Name: m.Name}}, nil
}

func (g *fakeGateway) MoveDirectory(context.Context, *messages.MoveDirectory) (*messages.CommandResult, error) {
	return &messages.CommandResult{Id: 2}, nil
}

func TestPublish_TellsAnEmptyConditionFromNone(t *testing.T) {
	w := guarded(t, Config{})
	publish := func(more string) reply {
		return w.do("POST", storageURL+"/releases", strings.NewReader(`{"directory":"/m","name":"a"`+more+"}"),
			"Authorization: Bearer acme-rw")
	}
	require.Equal(t, 201, publish("").status)
	assert.Equal(t, "acme", w.gw.releaseAsked.Tenant)
	assert.Nil(t, w.gw.releaseAsked.IfCurrent)
	assert.Nil(t, w.gw.releaseAsked.ExpectFiles)
	require.Equal(t, 201, publish(`,"if_current":"","expect_files":0`).status)
	assert.Equal(t, new(""), w.gw.releaseAsked.IfCurrent)
	assert.Equal(t, new(uint64(0)), w.gw.releaseAsked.ExpectFiles)
	wantError(t, publish(`,"from":""`), 400, "invalid_argument")
}

func TestReleases_AmbiguousRequestsAreRejected(t *testing.T) {
	w := inMemory(t, Config{})
	w.stored("/m/a", []byte("plain"))
	for _, c := range [][3]string{
		{"GET", "/files/m/a?release=", ""},
		{"GET", "/files/m/a?release=a&version=1", ""},
		{"GET", "/files?prefix=/m/&release=", ""},
		{"PUT", "/files/m/a?release=a", "x"},
		{"DELETE", "/files/m/a?release=a", ""},
		{"DELETE", "/releases?directory=/m&name=latest", ""},
		{"POST", "/batch/read?release=", `{"paths":["/m/a"]}`},
		{"POST", "/copy", `{"from":"/m/a","to":"/b","from_release":""}`},
		{"POST", "/move", `{"from":"/m/a","to":"/b","from_release":"a"}`},
		{"POST", "/move", `{"from":"/m/","to":"/b"}`},
		{"POST", "/releases/keep", `{"directory":"/m","name":"a"}`},
		{"PUT", "/lifecycle", `{"prefix":"/m/","keep_releases":4294967297}`},
	} {
		assert.Equal(t, 400, w.do(c[0], storageURL+c[1], strings.NewReader(c[2])).status, c)
	}
}

func TestReleasesDir_CannotBeReachedByPath(t *testing.T) {
	w := inMemory(t, Config{})
	const row = model.ReleasesDir + "m/.@/files/1/w"
	w.stored(row, []byte("x"))
	for _, c := range [][3]string{
		{"GET", "/files" + row, ""},
		{"HEAD", "/files" + row, ""},
		{"GET", "/files" + row + "?version=2", ""},
		{"DELETE", "/files" + row, ""},
		{"POST", "/download?path=" + row, ""},
		{"GET", "/files?prefix=" + model.ReleasesDir, ""},
		{"GET", "/versions?path=" + row, ""},
		{"POST", "/batch/read", `{"paths":["` + row + `"]}`},
		{"POST", "/batch/stat", `{"paths":["` + row + `"]}`},
		{"POST", "/copy", `{"from":"` + row + `","to":"/a"}`},
		{"POST", "/retier", `{"path":"` + row + `","tier":3}`},
	} {
		assert.Equal(t, 400, w.do(c[0], storageURL+c[1], strings.NewReader(c[2])).status, c)
	}
}

func TestListingOfLatest_StaysInItsReleaseAcrossPages(t *testing.T) {
	w := inMemory(t, Config{})
	first := &messages.Release{Directory: "/m/", Name: "first", Id: strings.Repeat("1", 40)}
	second := &messages.Release{Directory: "/m/", Name: "second", Id: strings.Repeat("2", 40)}
	byRef := map[string]*messages.Release{"latest": first, first.Id: first, second.Id: second}
	w.gw.byRef = byRef
	w.gw.onList = func(req *messages.List) (*messages.ListReply, error) {
		assert.Equal(t, first.Id, req.Release)
		return &messages.ListReply{Next: req.After + "x"}, nil
	}
	var page api.Listing
	for range 2 {
		r := w.get("?prefix=/m/&release=latest&cursor=" + page.NextCursor)
		assertForm[api.Listing](t, r.body)
		require.NoError(t, json.Unmarshal(r.body, &page))
		assert.Equal(t, "first", page.Release)
		assert.Equal(t, first.Id, r.header.Get(api.HeaderReleaseID))
		byRef["latest"] = second
	}
	wantError(t, w.get("?prefix=/m/&release=second&cursor="+page.NextCursor), 400, "invalid_argument")
	wantError(t, w.get("?prefix=/m/&cursor="+page.NextCursor), 400, "invalid_argument")
}
