package links

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/access/policy"
	"tiercel/cluster/link"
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
}
