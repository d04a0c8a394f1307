package links

import (
	"cmp"
	"context"
	"crypto/sha256"
	"hash/crc32"
	"maps"
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/access/policy"
	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/internal/env"
	"tiercel/messages"
)

var served = &messages.LinkRow{Scope: &messages.LinkScope{Name: "dr", Id: 7, Tenant: "t", Prefixes: []string{"/m/"}}}

// oneLink is a cluster that has the link served. It records the changes that reach it.
type oneLink struct {
	composer
	parts   []*messages.ListedFile
	refusal error // of every put
	changes []*messages.ChangeLink
	files   []*messages.FileAttributes // that were put
	touched []string                   // paths that were put, and actions on uploads
}

func (c *oneLink) ReadLink(
	_ context.Context, ref *messages.LinkRef, q *messages.LinkQuery, _ bool,
) (*messages.LinkPage, error) {
	if q.GetOf() == messages.LinkQuery_NAMES {
		return &messages.LinkPage{Site: &messages.LinkSite{Cluster: "b"}, Names: []string{"dr"}}, nil
	}
	if ref.Id != served.Scope.Id {
		return nil, model.Errorf(model.CodeNotFound, "link", "no such link")
	}
	page := &messages.LinkPage{Link: served}
	for _, path := range q.GetPaths() {
		page.Entries = append(page.Entries, &messages.LinkEntry{Path: path})
		if !link.Covers(served.Scope, ref.Tenant, path) {
			return nil, invalid("outside of the link")
		}
	}
	return page, nil
}

func (c *oneLink) ChangeLink(_ context.Context, change *messages.ChangeLink) (*messages.CommandResult, error) {
	c.changes = append(c.changes, change)
	return &messages.CommandResult{}, nil
}

func (c *oneLink) PutGroup(_ context.Context, puts []*messages.Put) (replies []*messages.PutReply, _ error) {
	for _, put := range puts {
		c.touched, c.files = append(c.touched, put.File.Path), append(c.files, put.File)
		replies = append(replies, &messages.PutReply{Error: messages.FromError(c.refusal)})
	}
	return replies, nil
}

func (c *oneLink) ChangeMultipart(_ context.Context, m *messages.ChangeMultipart) (*messages.CommandResult, error) {
	c.touched = append(c.touched, m.Action.String())
	return &messages.CommandResult{}, nil
}

func (c *oneLink) Query(_ context.Context, q *messages.Query) (*messages.QueryReply, error) {
	if m := q.GetUploads(); m != nil {
		u := &messages.ListedUpload{
			Ref: &messages.MultipartRef{Name: m.NamePrefix},
			Row: &messages.MultipartRow{File: &messages.FileRow{Version: 1}},
		}
		return &messages.QueryReply{Uploads: &messages.UploadsPage{Uploads: []*messages.ListedUpload{u}}}, nil
	}
	return &messages.QueryReply{Parts: &messages.PartsPage{Parts: c.parts}}, nil
}

// sequential runs concurrent calls one after the other.
type sequential struct{ env.Env }

func (sequential) Now() time.Time { return time.Time{} }

func (sequential) Go(f func()) func() { return f }

// serve makes a call with the name and tenant of the link, and with this id.
func (c *oneLink) serve(t *testing.T, id uint64, call *messages.LinkCall) (*messages.LinkAnswer, error) {
	call.Ref = &messages.LinkRef{Name: "dr", Id: id, Tenant: "t"}
	return New(Config{Cluster: c, Env: sequential{}}).Serve(t.Context(), call)
}

func changeCall(change *messages.ChangeLink) *messages.LinkCall {
	return &messages.LinkCall{Kind: &messages.LinkCall_Change{Change: change}}
}

func storeCall(pieces ...*messages.LinkPiece) *messages.LinkCall {
	return &messages.LinkCall{Kind: &messages.LinkCall_Store{Store: &messages.LinkPieces{Pieces: pieces}}}
}

// onlyPart returns a part that holds a whole file of the link with this id.
func onlyPart(id uint64, path string) *messages.LinkPiece {
	body := []byte("abc")
	row := &messages.FileRow{Tier: 1, SizeBytes: 3, Crc32C: crc32.Checksum(body, castagnoli)}
	entry := &messages.LinkEntry{Path: path, Row: row, Stamp: &messages.LinkStamp{Link: id, TimeUs: 1}}
	return &messages.LinkPiece{Entry: entry, Part: true, Length: 3, Body: body, Crc32C: row.Crc32C}
}

func TestServe_RefusesChangesThatNeedALocalOperator(t *testing.T) {
	create := func(tenant, origin string, dial *messages.LinkDial) *messages.ChangeLink {
		row := &messages.LinkRow{Scope: &messages.LinkScope{Tenant: tenant, Founder: origin}, Peer: "a", Dial: dial}
		return &messages.ChangeLink{Kind: &messages.ChangeLink_Create{Create: row}}
	}
	c, dial := &oneLink{}, &messages.LinkDial{Endpoints: []string{"http://elsewhere"}}
	for name, change := range map[string]*messages.ChangeLink{
		"new endpoints":            {Kind: &messages.ChangeLink_Dial{Dial: dial}},
		"a link with endpoints":    create("t", "a", dial),
		"a link of another tenant": create("other", "a", nil),
		"a link from this cluster": create("t", "b", nil),
	} {
		_, err := c.serve(t, 7, changeCall(change))
		assert.Equal(t, model.CodePermissionDenied, model.CodeOf(err), name)
	}
	assert.Empty(t, c.changes)
	_, err := c.serve(t, 7, changeCall(create("t", "a", nil)))
	assert.NoError(t, err)
}

func TestServe_ChangesOnlyTheLinkThatTheCallNames(t *testing.T) {
	c, change := &oneLink{}, removal()
	change.Ref = &messages.LinkRef{Name: "other"}
	_, err := c.serve(t, 0, changeCall(change))
	assert.Equal(t, model.CodeInvalidArgument, model.CodeOf(err), "in the catalog, the id 0 matches every link")
	_, err = c.serve(t, 7, changeCall(change))
	require.NoError(t, err)
	assert.Equal(t, "dr", c.changes[0].Ref.Name)
}

// activating is a cluster whose link is busy with a release.
type activating struct{ oneLink }

func (*activating) ChangeLink(context.Context, *messages.ChangeLink) (*messages.CommandResult, error) {
	return &messages.CommandResult{Verdicts: busy}, nil
}

func TestRemove_FailsWhileTheCatalogKeepsTheLink(t *testing.T) {
	s := New(Config{Cluster: &activating{}, Env: sequential{}})
	assert.Equal(t, model.CodeOverloaded, model.CodeOf(s.ownEnd(served).change(t.Context(), removal())))
}

func TestServe_HidesTheNamesOfLinks(t *testing.T) {
	names := &messages.LinkCall_Query{Query: &messages.LinkQuery{Of: messages.LinkQuery_NAMES}}
	answer, err := new(oneLink).serve(t, 8, &messages.LinkCall{Kind: names})
	require.NoError(t, err)
	assert.Equal(t, "b", answer.Page.Site.Cluster)
	assert.Empty(t, answer.Page.Names)
}

func TestServe_LeavesTheUploadsOfOtherLinksAlone(t *testing.T) {
	for id, path := range map[uint64]string{7: "/other/f", 8: "/m/f"} {
		empty := onlyPart(id, path).Entry
		empty.Row.SizeBytes = 0 // no part is missing
		for name, call := range map[string]*messages.LinkCall{
			"begin":  {Kind: &messages.LinkCall_Begin{Begin: empty}},
			"store":  storeCall(onlyPart(id, path)),
			"finish": {Kind: &messages.LinkCall_Finish{Finish: empty}},
		} {
			c := &oneLink{}
			_, err := c.serve(t, id, call)
			assert.Error(t, err, "%s %s with id %d", name, path, id)
			assert.Empty(t, c.touched, "%s %s with id %d", name, path, id)
		}
	}
}

func TestServe_ReportsEachPieceThatItDidNotStore(t *testing.T) {
	c, damaged := &oneLink{refusal: conflict("no room")}, onlyPart(7, "/m/damaged")
	damaged.Body[0]++
	answer, err := c.serve(t, 7, storeCall(damaged, onlyPart(7, "/m/refused")))
	require.NoError(t, err)
	assert.Contains(t, answer.Pieces[0].Error, "damaged on the way")
	assert.Contains(t, answer.Pieces[1].Error, "no room", "a refused piece must not count as stored")
	assert.Len(t, c.touched, 1)
}

func TestServe_StoresFilesAndPartsWithTheirEncryptionAndFinalPath(t *testing.T) {
	for _, part := range []bool{false, true} {
		c, piece := &oneLink{}, onlyPart(7, "/m/f")
		piece.Part = part
		piece.Entry.Row.Encryption = &messages.Encryption{Mode: uint32(model.WithNamedKey), KeyName: "hr"}
		_, err := c.serve(t, 7, storeCall(piece))
		require.NoError(t, err)
		assert.Equal(t, "hr", c.files[0].Encryption.GetKeyName())
		assert.Equal(t, "/m/f", c.files[0].Path)
	}
}

// A file may get its lock between the offer and the transfer of its content.
func TestServe_RejectsALockedFileWithoutObjectLock(t *testing.T) {
	c, piece := &oneLink{}, onlyPart(7, "/m/f")
	piece.Part, piece.Entry.Row.Lock = false, &messages.ObjectLock{LegalHold: new(true)}
	answer, err := c.serve(t, 7, storeCall(piece))
	require.NoError(t, err)
	assert.Equal(t, noLock, answer.Pieces[0].Error)
	_, err = c.serve(t, 7, &messages.LinkCall{Kind: &messages.LinkCall_Finish{Finish: piece.Entry}})
	assert.ErrorContains(t, err, noLock)
	assert.Empty(t, c.touched)
}

func TestServe_RemovesPartsThatDoNotMatchTheChecksumOfTheirFile(t *testing.T) {
	entry := onlyPart(7, "/m/f").Entry
	path := New(Config{Env: sequential{}}).upload(refOf(served), entry).part(0, 0, 0).Part.Part
	c := &oneLink{parts: []*messages.ListedFile{{Path: path, Row: &messages.FileRow{SizeBytes: 3, Crc32C: 1}}}}
	_, err := c.serve(t, 7, &messages.LinkCall{Kind: &messages.LinkCall_Finish{Finish: entry}})
	assert.ErrorContains(t, err, "damaged")
	assert.Empty(t, c.commands)
	assert.Contains(t, c.touched, "ABORT")
}

func TestServe_StoresOnlyAttributesThatAClientCouldHaveStored(t *testing.T) {
	c, piece := &oneLink{}, onlyPart(7, "/m/f")
	row := piece.Entry.Row
	row.ContentType, row.ModifiedUnixMs = "text/html\r\nA: b", math.MaxInt64
	good := map[string]string{"user": "1", ":expires": "0", "/etag": "00"}
	row.Meta = map[string]string{":content-security-policy": "x", "a b": "c", "nul": "\x00", "/redirect": "\r\nA: b"}
	maps.Copy(row.Meta, good)
	path := New(Config{Env: sequential{}}).upload(refOf(served), piece.Entry).part(0, 0, 0).Part.Part
	piece.Part, c.parts = false, []*messages.ListedFile{{Path: path, Row: row}}
	offer := &messages.LinkEntries{Entries: []*messages.LinkEntry{piece.Entry}}
	for _, call := range []*messages.LinkCall{
		storeCall(piece), {Kind: &messages.LinkCall_Finish{Finish: piece.Entry}},
		changeCall(&messages.ChangeLink{Kind: &messages.ChangeLink_Offer{Offer: offer}}),
	} {
		_, err := c.serve(t, 7, call)
		require.NoError(t, err)
	}
	for way, file := range map[string]*messages.FileAttributes{
		"whole": c.files[0], "in parts": c.commands[0].File,
		"offered": link.Attributes("t", c.changes[0].GetOffer().Entries[0]),
	} {
		assert.Equal(t, good, file.Meta, way)
		assert.Empty(t, file.ContentType, way)
		assert.EqualValues(t, lastUnixMs, file.ModifiedUnixMs, way)
	}
}

func TestServe_WritesNoRecordsEvenIfTheLinkHasAllFiles(t *testing.T) {
	defer func(prefixes []string) { served.Scope.Prefixes = prefixes }(served.Scope.Prefixes)
	served.Scope.Prefixes = []string{"/"}
	for _, path := range []string{"/.s3/a", "/.s3/parts/up00/00001"} {
		c, whole := &oneLink{}, onlyPart(7, path)
		whole.Part = false
		for _, piece := range []*messages.LinkPiece{whole, onlyPart(7, path)} {
			_, err := c.serve(t, 7, storeCall(piece))
			assert.Error(t, err, path)
		}
		assert.Empty(t, c.touched, path)
	}
}

// twoAtATime is a cluster whose budget covers two entries. Its verdict is the last byte of the path.
type twoAtATime struct{ oneLink }

func (*twoAtATime) ChangeLink(_ context.Context, change *messages.ChangeLink) (*messages.CommandResult, error) {
	res := &messages.CommandResult{}
	for i, in := range cmp.Or(change.GetOffer(), change.GetEnqueue()).Entries {
		if i < 2 {
			res.Verdicts = append(res.Verdicts, in.Path[len(in.Path)-1])
		} else {
			res.Id++
		}
	}
	return res, nil
}

func TestChange_SendsAgainWhatTheBudgetDidNotCover(t *testing.T) {
	s, all := &Service{cfg: Config{Env: sequential{}, Cluster: &twoAtATime{}}}, &messages.LinkEntries{}
	for _, name := range "abcde" {
		all.Entries = append(all.Entries, &messages.LinkEntry{Path: "/m/" + string(name)})
	}
	for _, change := range []*messages.ChangeLink{
		{Kind: &messages.ChangeLink_Offer{Offer: all}}, {Kind: &messages.ChangeLink_Enqueue{Enqueue: all}},
	} {
		res, err := s.changeInSteps(t.Context(), change)
		require.NoError(t, err)
		assert.Equal(t, "abcde", string(res.Verdicts))
	}
}

func (c *oneLink) ReadExtent(_ context.Context, _ *messages.Extent, from, to uint64, dst []byte) ([]byte, error) {
	return append(dst, "abc"[from:to]...), nil
}

func TestServe_StoresAFileOnlyWithItsTrueSHA256(t *testing.T) {
	for stated, stored := range map[string]int{"abc": 1, "abd": 0} {
		whole, sum := onlyPart(7, "/m/f"), sha256.Sum256([]byte(stated))
		whole.Part, whole.Entry.Row.Digests = false, &messages.Digests{Sha256: sum[:]}
		c := &oneLink{parts: []*messages.ListedFile{{
			Path: New(Config{}).upload(refOf(served), whole.Entry).part(0, 0, 0).Part.Part,
			Row:  &messages.FileRow{SizeBytes: 3, Crc32C: whole.Crc32C, Extents: []*messages.Extent{{BodyBytes: 3}}},
		}}}
		_, err := c.serve(t, 7, storeCall(whole))
		require.NoError(t, err)
		assert.Len(t, c.files, stored)
		_, err = c.serve(t, 7, &messages.LinkCall{Kind: &messages.LinkCall_Finish{Finish: whole.Entry}})
		assert.Len(t, c.commands, stored, "%v", err)
	}
}

func TestServe_ObeysTheDenyOfABucketPolicy(t *testing.T) {
	p, err := policy.Parse([]byte(`{"Statement":[
		{"Effect":"Deny","Principal":{"AWS":"east"},"Action":"s3:*","Resource":"arn:aws:s3:::m/shut"},
		{"Effect":"Deny","Principal":"*","Action":"s3:*","Resource":"*",
			"Condition":{"Bool":{"aws:SecureTransport":"false"}}},
		{"Effect":"Deny","Principal":"*","Action":"s3:*","Resource":"*",
			"Condition":{"NotIpAddress":{"aws:SourceIp":"0.0.0.0/32"}}}]}`), "m")
	require.NoError(t, err)
	c := &oneLink{}
	s := New(Config{Cluster: c, Env: sequential{}})
	s.cfg.Policies = func(context.Context, string) (map[string]*policy.Policy, error) {
		return map[string]*policy.Policy{"m": p}, nil
	}
	var recorded []string
	s.cfg.Uses.Watched = func(string, string, bool) model.Actions { return model.ActionRead }
	s.cfg.Uses.Write = func(a api.AuditRecord) { recorded = append(recorded, a.Principal+a.Subject+" "+a.Outcome) }
	serve := func(call *messages.LinkCall) *messages.LinkAnswer {
		call.Ref = &messages.LinkRef{Name: "dr", Id: 7, Tenant: "t"}
		answer, err := s.Serve(WithCaller(t.Context(), api.AuditRecord{Principal: "east"}), call)
		require.NoError(t, err)
		return answer
	}
	shut, open, moved := onlyPart(7, "/m/shut"), onlyPart(7, "/m/open"), onlyPart(7, "/m/moved").Entry
	assert.Equal(t, changeDenied, serve(storeCall(shut, open)).Pieces[0].Error)
	assert.Equal(t, []string{"/m/open"}, c.touched)
	fetch := &messages.LinkCall_Fetch{Fetch: storeCall(shut, open).GetStore()}
	assert.Equal(t, readDenied, serve(&messages.LinkCall{Kind: fetch}).Pieces[0].Error)
	assert.Equal(t, []string{"east/m/shut permission_denied", "east/m/open allowed"}, recorded)

	moved.Pending = &messages.LinkPending{MovedFrom: "/m/shut"}
	offer := &messages.LinkEntries{Entries: []*messages.LinkEntry{shut.Entry, {Path: "/m/shut"}, moved, open.Entry}}
	verdicts := serve(changeCall(&messages.ChangeLink{Kind: &messages.ChangeLink_Offer{Offer: offer}})).Verdicts
	const denied = byte(messages.LinkVerdict_LINK_DENIED)
	assert.Equal(t, []byte{denied, denied, denied}, verdicts)
	assert.Len(t, c.changes[0].GetOffer().Entries, 1)
}
