package releases

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/cluster/upgrade"
	"tiercel/messages"
	"tiercel/store/kv"
)

const llm = "/m/llm/"

// catalogStore is a real catalog. It lists through a view, as a node does.
type catalogStore struct {
	Store
	t       *testing.T
	catalog *catalog.Catalog
	index   uint64
	lose    func() // if not nil, it runs after the next change, whose response is lost
}

func newCatalogStore(t *testing.T) (*catalogStore, Service) {
	s := &catalogStore{t: t, catalog: catalog.New(kv.NewIndex())}
	_, err := s.apply(&messages.Command{Kind: &messages.Command_Bootstrap{Bootstrap: &messages.Bootstrap{
		ClusterId: "c", ReplicationFactor: 2, ClusterVersion: upgrade.Newest, IdempotencyKeysPerTenant: 1,
		Tiers: []*messages.TierRow{{Tier: 1}, {Tier: 2}, {Tier: 3}},
	}}})
	require.NoError(t, err)
	return s, Service{Store: s, Tenant: "default"}
}

func (s *catalogStore) apply(cmd *messages.Command) (*messages.CommandResult, error) {
	s.index++
	res, err := s.catalog.Apply(s.index, cmd)
	require.NoError(s.t, err)
	return res, res.Err("test")
}

func (s *catalogStore) Query(_ context.Context, q *messages.Query) (*messages.QueryReply, error) {
	view := s.catalog.View()
	defer view.Close()
	var reply *messages.QueryReply
	require.NoError(s.t, view.Read(func(r *catalog.ViewReader) { reply = r.Query(q) }))
	require.Nil(s.t, reply.Error)
	require.Less(s.t, proto.Size(reply), 1<<20)
	return reply, nil
}

func (s *catalogStore) List(_ context.Context, m *messages.List) (page *messages.ListReply, _ error) {
	view := s.catalog.View()
	defer view.Close()
	require.NoError(s.t, view.Read(func(r *catalog.ViewReader) { page = r.Page(m) }))
	require.Nil(s.t, page.Error)
	require.Less(s.t, proto.Size(page), 1<<20)
	return page, nil
}

func (s *catalogStore) ChangeRelease(_ context.Context, m *messages.ChangeRelease) (*messages.CommandResult, error) {
	res, err := s.apply(&messages.Command{Kind: &messages.Command_ChangeRelease{ChangeRelease: m}})
	if lose := s.lose; lose != nil {
		s.lose = nil
		lose()
		return nil, model.Errorf(model.CodeOutcomeUnknown, "test", "the master has failed")
	}
	return res, err
}

func (s *catalogStore) put(path string) {
	_, err := s.apply(&messages.Command{Kind: &messages.Command_PutFile{PutFile: &messages.PutFile{
		File: &messages.FileAttributes{Tenant: "default", Path: path, Tier: 1},
	}}})
	require.NoError(s.t, err)
}

func (s *catalogStore) must(r *messages.Release, err error) *messages.Release {
	s.t.Helper()
	require.NoError(s.t, err)
	return r
}

func TestCommit_ARepeatTakesEffectOnce(t *testing.T) {
	store, s := newCatalogStore(t)
	ctx, must := t.Context(), store.must
	store.put(llm + "w")
	parent := must(s.Publish(ctx, Publication{Directory: llm, Name: "a"})).Id
	commit := func(key string, lose func()) (*messages.Release, error) {
		from, err := s.Stage(ctx, llm)
		require.NoError(t, err)
		store.put(from + "x")
		store.lose = lose
		return s.Commit(ctx, Commit{Directory: llm, From: from, Delete: []string{"w"}, Parent: &parent, Key: key})
	}
	first := must(commit("k", func() { must(s.Commit(ctx, Commit{Directory: llm})) }))
	assert.Equal(t, parent, first.Parent, "the retry has found it, although another commit came in between")
	must(s.Activate(ctx, llm, first.Name, nil))
	assert.Equal(t, first.Id, must(commit("k", nil)).Id)
	assert.Len(t, store.catalog.Releases(s.Tenant, llm), 3)
	_, err := s.Commit(ctx, Commit{Directory: llm, Parent: &parent, Key: "other"})
	assert.Equal(t, model.ReasonIfCurrent, model.ReasonOf(err))
	areas, _ := s.Stagings(ctx)
	assert.Empty(t, areas)

	must(s.Activate(ctx, llm, "a", nil))
	assert.True(t, must(commit("k", nil)).Current, "after a rollback it is a new commit")

	must(s.Activate(ctx, llm, "a", nil))
	_, err = commit("", func() { require.NoError(t, s.Delete(ctx, llm, model.LatestRelease)) })
	assert.Equal(t, model.CodeOutcomeUnknown, model.CodeOf(err), "its release is gone, but it has not failed")
}

func TestCommit_DoesNotTrustItsGeneratedName(t *testing.T) {
	for _, squat := range []string{"release", "tag", "plain file"} {
		store, s := newCatalogStore(t)
		ctx, must := t.Context(), store.must
		store.put(llm + "w")
		parent := must(s.Publish(ctx, Publication{Directory: llm, Name: "a"})).Id
		name, want := release.GeneratedName("k", parent, "ann", ""), ""
		switch squat {
		case "release":
			must(s.Publish(ctx, Publication{Directory: llm, Name: name, Author: "eve"}))
			want = model.ReasonIfCurrent
		case "tag":
			must(s.Tag(ctx, llm, "a", name, false))
		default:
			store.put("/m/llm@" + name + "/w")
		}
		_, err := s.Commit(ctx, Commit{Directory: llm, Parent: &parent, Key: "k", Author: "ann"})
		assert.Equal(t, want, model.ReasonOf(err), squat)
	}
}

func TestGet_ResolvesEveryKindOfRef(t *testing.T) {
	store, s := newCatalogStore(t)
	commit := strings.Repeat("0a", 20)
	store.put(llm + "w")
	r := store.must(s.Publish(t.Context(), Publication{Directory: llm, Name: commit}))
	store.must(s.Tag(t.Context(), llm, commit, "best", false))
	for _, ref := range []string{commit, commit[:7], r.Id, r.Id[:7], "best", model.LatestRelease} {
		assert.Equal(t, commit, CommitID(store.must(s.Get(t.Context(), llm, ref))))
		assert.Equal(t, r.Id, store.must(s.Resolve(t.Context(), llm+"d/w", ref)).Id)
	}
}

func TestList_ReadsLargeRecordsInPages(t *testing.T) {
	const count = 420 // more than 1 MiB
	store, s := newCatalogStore(t)
	long := strings.Repeat("€", 1000)
	store.put(llm + "w")
	for i := range count {
		name := fmt.Sprintf("%0128d", i)
		store.must(s.Publish(t.Context(), Publication{Directory: llm, Name: name, Message: long, Author: long}))
		for tag := range model.MaxReleaseTags {
			store.must(s.Tag(t.Context(), llm, name, fmt.Sprint("t", tag, name[2:]), false))
		}
	}
	all, err := s.List(t.Context(), llm)
	require.NoError(t, err)
	require.Len(t, all, count)
	assert.True(t, all[0].Current)
	assert.Equal(t, long[:1023], all[0].Message)
	assert.Len(t, all[0].Tags, model.MaxReleaseTags)
}
