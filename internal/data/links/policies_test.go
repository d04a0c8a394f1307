package links

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/access/policy"
	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

func denying(t *testing.T, bucket, action string) denials {
	p, err := policy.Parse([]byte(`{"Statement":[
		{"Effect":"Deny","Principal":"*","Action":"`+action+`","Resource":"*"}]}`), bucket)
	require.NoError(t, err)
	return denials{policies: map[string]*policy.Policy{bucket: p}, names: []string{"link:dr"}}
}

func (d denials) serve(t *testing.T, c Cluster, call *messages.LinkCall) *messages.LinkAnswer {
	s := New(Config{Cluster: c, Env: sequential{}})
	s.cfg.Policies = func(context.Context, string) (map[string]*policy.Policy, error) { return d.policies, nil }
	call.Ref = refOf(served)
	answer, err := s.Serve(t.Context(), call)
	require.NoError(t, err)
	return answer
}

func queryCall(of messages.LinkQuery_Of, paths ...string) *messages.LinkCall {
	return &messages.LinkCall{Kind: &messages.LinkCall_Query{Query: &messages.LinkQuery{Of: of, Paths: paths}}}
}

func TestServe_RevealsNoPathThatItMayNotList(t *testing.T) {
	d, file := denying(t, "m", "s3:ListBucket"), onlyPart(7, "/m/secret").Entry
	assert.Equal(t, link.Suspended{"/m/"}, d.unlistable(&messages.LinkScope{Prefixes: []string{"/"}}))
	record := &messages.LinkEntry{Path: release.NamePath("/m/", "v1"), Release: &messages.Release{}}
	c := &guarded{entries: []*messages.LinkEntry{file, record, {Path: "/m/deleted"}}}
	for _, of := range []messages.LinkQuery_Of{messages.LinkQuery_QUEUE, messages.LinkQuery_RELEASE} {
		assert.Empty(t, d.serve(t, c, queryCall(of, record.Path)).Page.Entries, of)
	}
	for _, of := range []messages.LinkQuery_Of{messages.LinkQuery_PATHS, messages.LinkQuery_CONTENT} {
		for _, e := range d.serve(t, c, queryCall(of)).Page.Entries {
			assert.Equal(t, (&messages.LinkEntry{Path: e.Path, Withheld: true}).String(), e.String())
		}
	}

	c.changes = nil
	found := &messages.LinkEntries{Entries: []*messages.LinkEntry{file, {Path: "/secret/", Withheld: true}}}
	acks := &messages.LinkAcks{Acks: []*messages.LinkAck{{Path: file.Path}}}
	d.serve(t, c, changeCall(&messages.ChangeLink{Kind: &messages.ChangeLink_Enqueue{Enqueue: found}}))
	d.serve(t, c, changeCall(&messages.ChangeLink{Kind: &messages.ChangeLink_Ack{Ack: acks}}))
	for _, change := range c.changes {
		assert.NotContains(t, change.String(), "secret", "the backlog would confirm a guess")
	}

	file.Pending = &messages.LinkPending{MovedFrom: "/n/earlier"}
	assert.NotContains(t, denying(t, "n", "s3:ListBucket").serve(t, c, queryCall(messages.LinkQuery_QUEUE)).String(),
		"earlier")
}

func TestDenials_CoverTagsAndLocks(t *testing.T) {
	assert.True(t, denying(t, "m", "s3:GetObjectTagging").denyRead("/m/f"))
	inRelease := release.FilesDir("/m/", "0123456789012345678901234567890123456789") + "f"
	assert.True(t, denying(t, "m", "s3:GetObjectVersionTagging").denyRead(inRelease))
	for action, lock := range map[string]*messages.ObjectLock{
		"s3:PutObjectRetention": {Mode: 1, UntilUnixMs: 1}, "s3:PutObjectLegalHold": {LegalHold: new(true)},
	} {
		d, e := denying(t, "m", action), onlyPart(7, "/m/f").Entry
		assert.False(t, d.denyChange(e), action)
		e.Row.Lock = lock
		assert.True(t, d.denyChange(e), action)
	}
	d, e := denying(t, "m", "s3:PutObjectTagging"), onlyPart(7, "/m/f").Entry
	assert.False(t, d.denyChange(e))
	e.Row.Meta = map[string]string{model.MetaTags: "scan=clean"}
	assert.True(t, d.denyChange(e))
}

func TestDenials_CoverTheAddressThatAFileReserves(t *testing.T) {
	for resource, denied := range map[string]bool{"llm/*": true, "llm@v1/docs/*": true, "llm@v2/*": false} {
		p, err := policy.Parse([]byte(`{"Statement":[{"Effect":"Deny","Principal":"*","Action":"s3:PutObject",
			"Resource":"arn:aws:s3:::m/`+resource+`"}]}`), "m")
		require.NoError(t, err)
		d := denials{policies: map[string]*policy.Policy{"m": p}, names: []string{"link:dr"}}
		e := onlyPart(7, "/m/llm@v1/w").Entry
		assert.False(t, d.denyChange(e), resource)
		link.HideAt(e, release.Address{Directory: "/m/llm/", Ref: "v1"})
		assert.Equal(t, denied, d.denyChange(e), resource)
	}
}

// backlogged is a cluster whose queue begins with a file of 4711 bytes.
type backlogged struct{ oneLink }

func (*backlogged) ReadLink(
	_ context.Context, _ *messages.LinkRef, q *messages.LinkQuery, _ bool,
) (*messages.LinkPage, error) {
	queues := []*messages.LinkBacklog{{Files: 4711, Bytes: 4711}, {}, {}, {Files: 47110}}
	page := &messages.LinkPage{
		Link: &messages.LinkRow{
			Scope: served.Scope, Queues: queues, Changes: 4711, MisdatedFiles: 4711, Dial: &messages.LinkDial{},
			Report: &messages.LinkReport{Walk: &messages.LinkWalk{TotalBytes: 4711}},
		},
		Site:    &messages.LinkSite{Queues: queues, Changes: 4711},
		Entries: []*messages.LinkEntry{{Path: "/m/secret"}},
	}
	if q.MostBytes != 0 && q.MostBytes <= 4711 {
		page.Next = "more"
	}
	return page, nil
}

func TestServe_RevealsNoSizeThatItMayNotList(t *testing.T) {
	call := queryCall(messages.LinkQuery_QUEUE)
	call.GetQuery().MostBytes = 4711
	page := denying(t, "m", "s3:ListBucket").serve(t, &backlogged{}, call).Page
	assert.NotContains(t, page.String(), "4711")
	assert.Empty(t, page.Next, "the end of the page would confirm a guess")
	assert.EqualValues(t, 1+maxCopyQueue, link.Backlog(page.Site).Files, "a walk must still wait for a full queue")

	page = denying(t, "n", "s3:ListBucket").serve(t, &backlogged{}, call).Page
	assert.EqualValues(t, 4711, link.Backlog(page.Site).Bytes, "no directory of the link is suspended")
}

func TestDenials_KeepTheTagsOfAVersionThatIsHere(t *testing.T) {
	e := &messages.LinkEntry{Path: "/m/f", Row: &messages.FileRow{}, Stamp: &messages.LinkStamp{Content: 1}}
	local := &messages.FileRow{Meta: map[string]string{model.MetaTags: "class=secret"}}
	s := New(Config{Cluster: &arrived{stored: []*messages.ListedFile{{Path: e.Path, Row: local}}}, Env: sequential{}})
	for _, action := range []string{"s3:PutObjectTagging", "s3:DeleteObjectTagging", "s3:PutObjectAcl"} {
		for _, content := range []uint64{1, 2} {
			local.LinkStamp = &messages.LinkStamp{Content: content}
			denied, err := s.isDenied(t.Context(), refOf(served), denying(t, "m", action), e)
			require.NoError(t, err)
			assert.Equal(t, content == 1 && action != "s3:PutObjectAcl", denied, "%s, content %d", action, content)
		}
	}
}

func TestDenials_HoldAReleaseThatCouldRemoveTheTagsOfAPlainFile(t *testing.T) {
	record := release.NamePath("/m/", "v1")
	e := &messages.LinkEntry{Path: record, Release: &messages.Release{}}
	for _, tags := range []string{"", "class=secret"} {
		row := &messages.FileRow{Meta: map[string]string{model.MetaTags: tags}}
		plain := &messages.ListedFile{Path: "/m/f", Row: row}
		s := New(Config{Cluster: &arrived{stored: []*messages.ListedFile{plain}}, Env: sequential{}})
		for _, action := range []string{"s3:DeleteObjectTagging", "s3:PutObjectLegalHold"} {
			denied, err := s.isDenied(t.Context(), refOf(served), denying(t, "m", action), e)
			require.NoError(t, err)
			assert.Equal(t, tags != "" && action == "s3:DeleteObjectTagging", denied, "%s, %q", action, tags)
		}
	}
}
