package catalog_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/internal/releases"
	"tiercel/messages"
)

// lossyStore connects the service of releases to a catalog.
type lossyStore struct {
	releases.Store
	r    *rig
	lose func() // if not nil, it runs after the next command, whose response is lost
}

func (s *lossyStore) List(_ context.Context, m *messages.List) (*messages.ListReply, error) {
	page := s.r.c.Page(m)
	require.Less(s.r.t, proto.Size(page), 1<<20)
	return page, nil
}

func (s *lossyStore) ChangeRelease(_ context.Context, m *messages.ChangeRelease) (*messages.CommandResult, error) {
	res := s.r.inBudget(&messages.Command{Kind: &messages.Command_ChangeRelease{ChangeRelease: m}})
	if lose := s.lose; lose != nil {
		s.lose = nil
		lose()
		return nil, model.Errorf(model.CodeOutcomeUnknown, "test", "the master has failed")
	}
	return res, res.Err("test")
}

func (s *lossyStore) service() releases.Service {
	return releases.Service{
		Store: s, Tenant: "default", Sleep: func(context.Context, time.Duration) bool { return true },
	}
}

func TestCommit_ARepeatTakesEffectOnce(t *testing.T) {
	r := newRig(t)
	store, parent := &lossyStore{r: r}, r.published("a", 1).Id
	commit := func(key string) (*messages.Release, error) {
		return store.service().Commit(t.Context(), releases.Commit{
			Directory: llm, From: r.areaWith(llm, 2, "x"), Delete: []string{"w"}, Parent: &parent, Key: key,
		})
	}
	store.lose = func() { r.published("b", 3) }
	first, err := commit("k")
	require.NoError(t, err)
	again, err := commit("k")
	require.NoError(t, err)
	assert.Equal(t, first.Id, again.Id)
	assert.Equal(t, []string{"b", first.Name, "a"}, r.releaseNames())
	assert.Empty(t, r.stagings())
	_, err = commit("other")
	assert.Equal(t, model.ReasonIfCurrent, model.ReasonOf(err))

	r.mustDo(changeRelease(messages.ChangeRelease_ACTIVATE, llm, "a"))
	again, err = commit("k")
	require.NoError(t, err)
	assert.True(t, again.Current, "after a rollback it is a new commit")

	r.mustDo(changeRelease(messages.ChangeRelease_ACTIVATE, llm, "a"))
	store.lose = func() { r.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, "latest")) }
	_, err = commit("")
	assert.Equal(t, model.CodeOutcomeUnknown, model.CodeOf(err), "its release is gone, but it has not failed")
}

func TestReleases_AListingOfLargeRecordsHasSeveralPages(t *testing.T) {
	const count = 400
	r := newRig(t)
	service, long := (&lossyStore{r: r}).service(), strings.Repeat("€", 1000)
	r.mustDo(r.put(llm+"w", 1))
	for i := range count {
		name := fmt.Sprintf("%0128d", i)
		_, err := service.Publish(t.Context(),
			releases.Publication{Directory: llm, Name: name, Message: long, Author: long})
		require.NoError(t, err)
		for tag := range model.MaxReleaseTags {
			require.Empty(t, r.inBudget(tagRelease(llm, name, fmt.Sprint("t", tag, name[2:]), false)).Code)
		}
	}
	all, err := service.List(t.Context(), llm)
	require.NoError(t, err)
	require.Len(t, all, count)
	assert.True(t, all[0].Current)
	assert.Equal(t, long[:1023], all[0].Message)
	assert.Len(t, all[0].Tags, model.MaxReleaseTags)
}
