package httpapi

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

// fakeLinks has one link in trouble. It answers a call with the pieces that it should store.
type fakeLinks struct {
	Links
	lists atomic.Int64
}

func (*fakeLinks) Serve(_ context.Context, call *messages.LinkCall) (*messages.LinkAnswer, error) {
	return &messages.LinkAnswer{Pieces: call.GetStore().GetPieces()}, nil
}

func (*fakeLinks) Add(context.Context, *messages.LinkRow) (*messages.LinkStatus, error) {
	return nil, model.Errorf(model.CodeUnauthenticated, "link", "the other cluster: a token is needed")
}

func (f *fakeLinks) List(context.Context) ([]*messages.LinkStatus, error) {
	f.lists.Add(1)
	return []*messages.LinkStatus{{
		Link: &messages.LinkRow{Scope: &messages.LinkScope{Name: "dr"}}, Error: "no route", LagMs: 1500,
		Held: 2, Conflicts: 3,
		Backlog: &messages.LinkBacklog{Files: 4, Bytes: 5},
	}}, nil
}

func (*fakeLinks) Held(_ context.Context, _, after string, _ uint32) (*messages.LinkPage, error) {
	return &messages.LinkPage{Entries: []*messages.LinkEntry{{Path: "/h" + after}}, Next: "2"[len(after):]}, nil
}

func (*fakeLinks) Missing(_ context.Context, _, after string, _ uint32) (*messages.LinkPage, error) {
	return &messages.LinkPage{Entries: []*messages.LinkEntry{{Path: "/m" + after}}, Next: "2"[len(after):]}, nil
}

func (*fakeLinks) Conflicts(_ context.Context, _, after string, _ uint32) (*messages.ListReply, error) {
	return &messages.ListReply{Files: []*messages.ListedFile{{Path: "/c" + after}}, Next: "2"[len(after):]}, nil
}

func framed(call messages.LinkMessage) []byte {
	chunks, _, _ := messages.EncodeLink(call)
	return bytes.Join(chunks, nil)
}

func (w *world) callLink(token string, body []byte) reply {
	return w.do("POST", storageURL+"/cluster/link-calls", bytes.NewReader(body), "Authorization: Bearer "+token)
}

func TestLinkCalls_ATokenReachesOnlyItsTenantAndChangesAreAudited(t *testing.T) {
	actions := make(chan Action, 8)
	w := guarded(t, Config{Links: &fakeLinks{}, Audit: func(a Action) { actions <- a }})
	call := &messages.LinkCall{Ref: &messages.LinkRef{Name: "dr"}}
	for _, call.Ref.Tenant = range []string{"", "umbrella"} {
		assert.Equal(t, 403, w.callLink("acme-link", framed(call)).status, "another tenant")
	}
	assert.Equal(t, 200, w.callLink("all-link", framed(call)).status)
	call.Ref.Tenant = "acme"
	call.Kind = &messages.LinkCall_Change{Change: &messages.ChangeLink{Kind: &messages.ChangeLink_Remove{}}}
	assert.Equal(t, 200, w.callLink("acme-link", framed(call)).status)
	require.Len(t, actions, 1)
	a := <-actions
	assert.Equal(t, []string{"acme-link", "dr", Done}, []string{a.Name, a.Subject, a.Outcome})
}

func TestBackupCalls_OnlyChangesAreAudited(t *testing.T) {
	actions := make(chan Action, 8)
	serve := func(context.Context, *messages.BackupCall) (*messages.BackupAnswer, error) {
		return &messages.BackupAnswer{}, nil
	}
	w := guarded(t, Config{Backups: serve, Audit: func(a Action) { actions <- a }})
	for _, action := range []messages.Restore_Action{messages.Restore_COMPARE, messages.Restore_RESUME_RULES} {
		body := framed(&messages.BackupCall{
			Kind: &messages.BackupCall_Restore{Restore: &messages.Restore{Action: action}},
		})
		r := w.do("POST", storageURL+"/cluster/backup-calls", bytes.NewReader(body), "Authorization: Bearer all-admin")
		require.Equal(t, 200, r.status, "%s", r.body)
	}
	require.Len(t, actions, 1)
	a := <-actions
	assert.Equal(t, []string{"all-admin", "resumes the lifecycle rules", Done}, []string{a.Name, a.Detail, a.Outcome})
}

func TestLinkCalls_AreBoundedAndHeartbeatsDoNotWaitForContent(t *testing.T) {
	w := overTCP(t, Config{Links: &fakeLinks{}})
	pieces := &messages.LinkPieces{Pieces: []*messages.LinkPiece{{}, {Body: pattern(1 << 20)}}}
	store, answer := framed(&messages.LinkCall{Kind: &messages.LinkCall_Store{Store: pieces}}), &messages.LinkAnswer{}
	require.NoError(t, messages.DecodeLink(w.callLink("", store).body, answer, func(int64) error { return nil }))
	assert.True(t, bytes.Equal(pattern(1<<20), answer.Pieces[1].Body))

	swelling := framed(&messages.LinkCall{
		Kind: &messages.LinkCall_Query{Query: &messages.LinkQuery{Paths: make([]string, 1<<19)}},
	})
	for _, body := range [][]byte{nil, {1, 255}, {0, 0}, store[:len(store)-1], swelling} {
		wantError(t, w.callLink("", body), 400, "invalid_argument")
	}
	head := fmt.Sprintf("POST %s/cluster/link-calls HTTP/1.1\r\nHost: h\r\nContent-Length: %d\r\n\r\n",
		request.BasePath,
		messages.MaxLinkBytes+1)
	wantError(t, w.raw(head+string(pattern(9<<10))), 413, "too_large") // before the rest is sent
	require.Eventually(t, func() bool {
		turns, _ := w.server.env.LinkTurns.Use()
		return turns == 0 && w.server.env.Batches.Held.Load() == 0
	}, time.Minute, time.Millisecond, "memory is given back")

	for w.server.env.LinkTurns.Try("busy", 1) {
	}
	assert.Equal(t, 200, w.callLink("", store).status, "another tenant's link still gets a turn")
	for owner := "a"; w.server.env.LinkTurns.Try(owner, 1); owner += "a" {
	}
	heartbeat := framed(&messages.LinkCall{Kind: &messages.LinkCall_Query{Query: &messages.LinkQuery{}}})
	assert.Equal(t, 200, w.callLink("", heartbeat).status)
}

func TestLinks_ABadRequestSaysWhatIsWrong(t *testing.T) {
	w := inMemory(t, Config{Links: &fakeLinks{}})
	for body, want := range map[string]string{
		`{"prefix":["/a/"]}`: `did you mean "prefixes"`, `{"prefixes":"/a/"}`: "list of strings",
		`{"endpoints":[1]}`: "list of strings",
		`{"mode":"both"}`:   "one_way or two_way", `{"` + parse.BandwidthField + `":-1}`: "whole number",
		`{"name":"dr"}`: "--link-secrets",
	} {
		r := w.do("POST", storageURL+"/cluster/links", strings.NewReader(body))
		assert.Contains(t, wantError(t, r, 400, "invalid_argument").Error.Message, want)
	}
}

func TestLinks_FilesArePagedAcrossAllStates(t *testing.T) {
	w := inMemory(t, Config{Links: &fakeLinks{}})
	for query, want := range map[string]string{
		"limit=1": "/h /h2 /m /m2 /c /c2 ", "state=held,conflict": "/h /h2/c /c2 ", "state=held": "/h /h2 ",
		"state=conflict": "/c /c2 ", "state=conflict,missing": "/m /m2/c /c2 ",
	} {
		var page api.LinkFileList
		got := ""
		for ; got == "" || (page.NextCursor != "" && len(got) < 50); got += " " {
			r := w.do("GET", storageURL+"/cluster/links/dr/files?"+query+"&cursor="+page.NextCursor, nil)
			require.NoError(t, json.Unmarshal(r.body, &page))
			for _, f := range page.Files {
				got += f.Path
			}
		}
		assert.Equal(t, want, got, query)
	}
}

func TestLinks_StatusAndMetricsShowTroubleAndDoNotWaitForAMaster(t *testing.T) {
	links := &fakeLinks{}
	w := inMemory(t, Config{Links: links, MasterTerm: func() uint64 { return 1 }, ScrapeTimeout: longEnough})
	status := &messages.ClusterStatusReply{State: "healthy"}
	w.gw.status = func() (*messages.ClusterStatusReply, error) { return status, nil }
	shown := string(w.do("GET", storageURL+"/cluster/status", nil).body) +
		string(w.do("GET", "http://tiercel/metrics", nil).body)
	for _, want := range []string{
		`"state":"degraded"`, "dr is disconnected (no route)", "cannot send 2", "conflicts (3)",
		`connected{link="dr"} 0`,
		`tiercel_link_lag_seconds{link="dr"} 1.5`, `held_files{link="dr"} 2`, `conflict_files{link="dr"} 3`,
		`backlog_files{link="dr"} 4`, `backlog_bytes{link="dr"} 5`,
	} {
		assert.True(t, strings.Contains(shown, want), want)
	}
	status.Unchecked = true
	w.do("GET", storageURL+"/cluster/status", nil)
	w.gw.notReady = "there is no master"
	w.do("GET", "http://tiercel/metrics", nil)
	assert.EqualValues(t, 2, links.lists.Load())
}

func TestLinkCalls_OfAnotherFormatAreRejected(t *testing.T) {
	w, kind := guarded(t, Config{Links: &fakeLinks{}}), "application/vnd.tiercel.link"
	for sent, want := range map[string]int{
		messages.FramesType(model.LinkFormat): 200, kind + "; format=1-999": 200, kind: 400, kind + "; format=999": 400,
	} {
		r := w.do("POST", storageURL+"/cluster/link-calls", bytes.NewReader(framed(&messages.LinkCall{})),
			"Authorization: Bearer all-link", "Content-Type: "+sent)
		assert.Equal(t, want, r.status, sent)
	}
}
