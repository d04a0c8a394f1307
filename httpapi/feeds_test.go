package httpapi

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/access/policy"
	"tiercel/cluster/feed"
	"tiercel/cluster/model"
	"tiercel/httpapi/fixtures"
	"tiercel/messages"
)

// cmd/tiercel/changes_test.go has the tests of feeds that need a catalog.

func (g *fakeGateway) SetFeed(context.Context, *messages.SetFeed) (*messages.CommandResult, error) {
	return &messages.CommandResult{}, nil
}

func TestFeeds_EveryWayToAskWrongly(t *testing.T) {
	w := inMemory(t, Config{})
	for request, reason := range map[string]string{
		`PUT /feeds {}`:                                       "is required",
		`PUT /feeds {"prefix":"docs/"}`:                       "must start with",
		`PUT /feeds {"prefix":"/.s3/"}`:                       "reserved",
		`PUT /feeds {"prefix":"/d/","keep_seconds":0}`:        "must be positive",
		`PUT /feeds {"prefix":"/d/","keep_seconds":99999999}`: "365 days",
		`PUT /feeds {"prefix":"/d/","max_bytes":1}`:           "4 KiB",
		`PUT /feeds {"prefix":"/d/","keep":"7d"}`:             "keep_seconds",
		`DELETE /feeds`:                                       "directory",
		`GET /changes?prefix=d`:                               "must start with",
		`GET /changes?after=`:                                 "malformed",
		`GET /changes?after=17`:                               "malformed",
		`GET /changes?wait=30`:                                "30s",
		`GET /changes?wait=-1s`:                               "30s",
		`GET /changes?limit=0`:                                "limit",
		`GET /changes?cursor=17`:                              "after",
	} {
		method, rest, _ := strings.Cut(request, " ")
		path, body, _ := strings.Cut(rest, " ")
		response := w.do(method, storageURL+path, strings.NewReader(body))
		assert.Equal(t, 400, response.status, request)
		assert.Contains(t, string(response.body), reason, request)
	}
}

func (g *fakeGateway) ChangeWebhooks(context.Context, *messages.ChangeWebhooks) (*messages.CommandResult, error) {
	return &messages.CommandResult{}, nil
}

// busyFeed always has a change, so that a consumer never has to wait. The first is outside of its grants. Before
// the second, a policy denies the listing.
type busyFeed struct {
	*tripwire
	deny  *policy.Policy
	reads uint64
}

func (g *busyFeed) Query(context.Context, *messages.Query) (*messages.QueryReply, error) {
	g.reads++
	row := &messages.ChangeRow{Path: "/docs/m/hidden"}
	if g.reads > 1 {
		row.Path = "/docs/a/too-late"
		g.policies = map[string]*policy.Policy{"docs": g.deny}
	}
	at := &messages.ChangeCursor{Number: g.reads}
	page := &messages.ChangesPage{Cursor: at, Changes: []*messages.Change{{Cursor: at, Row: row}}}
	return &messages.QueryReply{Changes: page}, nil
}

func TestChanges_APolicyAlsoEndsAWaitThatOnlyHiddenChangesHaveInterrupted(t *testing.T) {
	deny, err := policy.Parse([]byte(`{"Statement":{"Effect":"Deny","Principal":"*","Action":"s3:ListBucket",`+
		`"Resource":"`+policy.ARNPrefix+`docs"}}`), "docs")
	require.NoError(t, err)
	s := newGrantedServer()
	s.who.Grants = []model.Grant{
		{Prefix: "/docs/a/", Actions: model.ActionRead}, {Prefix: "/docs/z/", Actions: model.ActionRead},
	}
	gw := &busyFeed{tripwire: s.gw, deny: deny}
	s.Server = New(Config{Tokens: fixtures.Bearers{"job": s.who}, Policies: gw}, gw)
	_, response := s.gets(t, "GET /changes?prefix=/docs/&wait=1m&after="+feed.FormatCursor(nil))
	assert.EqualValues(t, 2, gw.reads)
	assert.Contains(t, response, "permission_denied")
}
