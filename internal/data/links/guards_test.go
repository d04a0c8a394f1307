package links

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/access/policy"
	"tiercel/cluster/keys"
	"tiercel/cluster/link"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// guarded is a cluster with a rule that encrypts, and a public access block. Its pages have fixed entries.
type guarded struct {
	oneLink
	byAdmin bool
	entries []*messages.LinkEntry
}

func (c *guarded) Query(ctx context.Context, q *messages.Query) (*messages.QueryReply, error) {
	reply, err := c.oneLink.Query(ctx, q)
	reply.Encoding = &messages.EncodingRules{Rules: []*messages.EncodingRule{
		{Prefix: "/m/", Encrypt: true, KeyName: "hr", ByAdmin: c.byAdmin},
	}}
	reply.Buckets = &messages.BucketsPage{Buckets: []*messages.NamedBucket{{Name: "m", Row: &messages.BucketRow{
		BlockByAdmin: c.byAdmin, PublicAccessBlock: "<C><BlockPublicAcls>true</BlockPublicAcls></C>",
	}}}}
	return reply, err
}

func (c *guarded) ReadLink(context.Context, *messages.LinkRef, *messages.LinkQuery, bool) (*messages.LinkPage, error) {
	return &messages.LinkPage{Link: served, Entries: c.entries}, nil
}

// call serves a call under a policy that denies everything for /m/shut.
func (c *guarded) call(t *testing.T, call *messages.LinkCall) *messages.LinkAnswer {
	p, err := policy.Parse([]byte(`{"Statement":[
		{"Effect":"Deny","Principal":"*","Action":"s3:*","Resource":"arn:aws:s3:::m/shut"}]}`), "m")
	require.NoError(t, err)
	s := New(Config{Cluster: c, Env: sequential{}})
	s.cfg.Policies = func(context.Context, string) (map[string]*policy.Policy, error) {
		return map[string]*policy.Policy{"m": p}, nil
	}
	call.Ref = refOf(served)
	answer, err := s.Serve(t.Context(), call)
	require.NoError(t, err)
	return answer
}

func TestServe_MakesFilesMeetTheGuardsOfAnAdmin(t *testing.T) {
	for key, byAdmin := range map[string]bool{"hr": true, "own": false} {
		c, piece := &guarded{byAdmin: byAdmin, entries: []*messages.LinkEntry{{}}}, onlyPart(7, "/m/f")
		piece.Part, piece.Entry.Row.Public, piece.Entry.Row.Encryption = false, true, keys.EncryptionWith("own")
		c.parts = []*messages.ListedFile{{
			Path: New(Config{}).upload(refOf(served), piece.Entry).part(0, 0, 0).Part.Part,
			Row:  &messages.FileRow{SizeBytes: 3, Crc32C: piece.Crc32C, Encryption: keys.EncryptionWith(key)},
		}}
		offer := &messages.LinkEntries{Entries: []*messages.LinkEntry{piece.Entry, onlyPart(7, "/m/plain").Entry}}
		c.call(t, changeCall(&messages.ChangeLink{Kind: &messages.ChangeLink_Offer{Offer: offer}}))
		c.call(t, storeCall(piece))
		begun := c.call(t, &messages.LinkCall{Kind: &messages.LinkCall_Begin{Begin: piece.Entry}})
		assert.EqualValues(t, 3, begun.Offset)
		c.call(t, &messages.LinkCall{Kind: &messages.LinkCall_Finish{Finish: piece.Entry}})
		offered := c.changes[0].GetOffer().Entries
		for _, f := range []*messages.FileAttributes{c.files[0], c.commands[0].File, link.Attributes("t", offered[0])} {
			assert.Equal(t, key, f.Encryption.GetKeyName())
			assert.False(t, f.Public, "a block holds, regardless of who has set it")
		}
		assert.Equal(t, byAdmin, offered[1].Row.Encryption != nil)
	}
}

func TestServe_WithholdsTheAttributesOfWhatItMayNotRead(t *testing.T) {
	shut, open := onlyPart(7, "/m/shut").Entry, onlyPart(7, "/m/open").Entry
	shut.Row.ContentType = "secret"
	record := &messages.LinkEntry{Path: release.NamePath("/m/", "v1"), Release: &messages.Release{Digest: "secret"}}
	c := &guarded{entries: []*messages.LinkEntry{shut, open, record}}
	query := func(of messages.LinkQuery_Of) *messages.LinkPage {
		return c.call(t, &messages.LinkCall{Kind: &messages.LinkCall_Query{Query: &messages.LinkQuery{Of: of}}}).Page
	}
	fetch := &messages.LinkCall_Fetch{Fetch: storeCall(onlyPart(7, "/m/shut")).GetStore()}
	fetch.Fetch.Pieces[0].Open = true
	assert.NotContains(t, c.call(t, &messages.LinkCall{Kind: fetch}).String(), "secret")
	assert.NotContains(t, query(messages.LinkQuery_CONTENT).String(), "secret")

	receiver := New(Config{Env: sequential{}, Cluster: &twoAtATime{}})
	l := &sender{session: &session{}, to: &end{site: receiver.Serve, ref: refOf(served)}}
	verdicts, err := l.offer(t.Context(), query(messages.LinkQuery_QUEUE).Entries)
	require.NoError(t, err)
	const withheld = byte(messages.LinkVerdict_LINK_WITHHELD)
	assert.Equal(t, []byte{withheld, 'n', withheld}, verdicts)

	c.entries = c.entries[1:]
	assert.False(t, query(messages.LinkQuery_QUEUE).Entries[1].Withheld, "the release has no denied file")
}

func TestServe_TellsTheCatalogWhichReleasesTheLinkMayNotDelete(t *testing.T) {
	p, err := policy.Parse([]byte(`{"Statement":[
		{"Effect":"Deny","Principal":"*","Action":"s3:DeleteObjectVersion","Resource":"arn:aws:s3:::m/a/*"}]}`), "m")
	require.NoError(t, err)
	for dir, want := range map[string]string{"/m/a/x/": "/m/a/x/", "/m/b/": "/m/", "/n/": ""} {
		c := &guarded{}
		s := New(Config{Cluster: c, Env: sequential{}})
		s.cfg.Policies = func(context.Context, string) (map[string]*policy.Policy, error) {
			return map[string]*policy.Policy{"m": p}, nil
		}
		record := &messages.LinkEntry{Path: release.NamePath(dir, "v1"), Release: &messages.Release{}}
		record.Undeletable = "/chosen by the peer/"
		offer := &messages.ChangeLink_Offer{Offer: &messages.LinkEntries{Entries: []*messages.LinkEntry{record}}}
		_, err := s.change(t.Context(), refOf(served), &messages.ChangeLink{Kind: offer})
		require.NoError(t, err)
		assert.Equal(t, want, c.changes[0].GetOffer().Entries[0].Undeletable, dir)
	}
}

func TestImported_KeepsOnlyAnAddressThatHasTheFile(t *testing.T) {
	for sent, want := range map[string]string{"/m/llm@v1/": "/m/llm@v1/", "/m/llm@v2/": "", "/m/": ""} {
		e, err := imported(&messages.LinkEntry{Path: "/m/llm@v1/w", Row: &messages.FileRow{}, HiddenAt: sent})
		assert.NoError(t, err)
		assert.Equal(t, want, e.HiddenAt)
	}
}
