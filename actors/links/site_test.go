package links

import (
	"context"
	"hash/crc32"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/messages"
)

var served = &messages.LinkRow{Scope: &messages.LinkScope{Name: "dr", Id: 7, Tenant: "t", Prefixes: []string{"/m/"}}}

// oneLink is a cluster that has the link served. It records the changes that reach it.
type oneLink struct {
	composer
	parts   []*messages.ListedFile
	refusal error // of every put
	changes []*messages.ChangeLink
	touched []string // paths that were put or deleted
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
		c.touched = append(c.touched, put.File.Path)
		replies = append(replies, &messages.PutReply{Error: messages.FromError(c.refusal)})
	}
	return replies, nil
}

func (c *oneLink) Delete(_ context.Context, _, path string, _ *messages.Conditions) (*messages.CommandResult, error) {
	c.touched = append(c.touched, path)
	return &messages.CommandResult{}, nil
}

func (c *oneLink) List(context.Context, *messages.List) (*messages.ListReply, error) {
	return &messages.ListReply{Files: c.parts}, nil
}

// sequential runs concurrent calls one after the other.
type sequential struct{ Env }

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
	create := func(tenant, founder string, dial *messages.LinkDial) *messages.ChangeLink {
		row := &messages.LinkRow{Scope: &messages.LinkScope{Tenant: tenant, Founder: founder}, Peer: "a", Dial: dial}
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

func TestServe_RemovesPartsThatDoNotMatchTheChecksumOfTheirFile(t *testing.T) {
	entry := onlyPart(7, "/m/f").Entry
	path := newUpload(refOf(served), entry).part(0, 0, 0).Path
	c := &oneLink{parts: []*messages.ListedFile{{Path: path, Row: &messages.FileRow{SizeBytes: 3, Crc32C: 1}}}}
	_, err := c.serve(t, 7, &messages.LinkCall{Kind: &messages.LinkCall_Finish{Finish: entry}})
	assert.ErrorContains(t, err, "damaged")
	assert.Empty(t, c.commands)
	assert.Contains(t, c.touched, path)
}
