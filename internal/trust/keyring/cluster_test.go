package keyring

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/internal/env"
	"tiercel/messages"
)

// faultySite is the site as node a sees it.
type faultySite struct {
	*site
	reads, failAt int           // of the status
	delay         time.Duration // of a status, after it was read
	follower      bool
	silent        bool // node b
}

func onFaultySite(t *testing.T, a, b string, test func(*testing.T, *faultySite, *Live)) {
	synctest.Test(t, func(t *testing.T) {
		s := &faultySite{site: newSite(t, a, b)}
		s.nodes["a"].Cluster = s
		test(t, s, s.nodes["a"])
	})
}

func (s *faultySite) Cluster(ctx context.Context) (*messages.ClusterStatusReply, error) {
	s.reads++
	if s.reads == s.failAt {
		return nil, assert.AnError
	}
	defer env.Live{}.Sleep(ctx, s.delay)
	return s.site.Cluster(ctx)
}

func (s *faultySite) ListKeys(ctx context.Context, node string) (*messages.ListKeysReply, error) {
	if s.silent && node == "b" {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	reply, err := s.site.ListKeys(ctx, node)
	reply.IsMaster = !s.follower
	return reply, err
}

func TestActive_ReportsAFailedRoundAndSucceedsWithTheNext(t *testing.T) {
	for _, failAt := range []int{1, 2} {
		onFaultySite(t, first, first, func(t *testing.T, s *faultySite, a *Live) {
			s.failAt = failAt
			_, err := a.Active(t.Context(), "any", "")
			assert.ErrorIs(t, err, assert.AnError)
			assert.Equal(t, "a", s.active("a", "any", ""))
		})
	}
}

func TestRun_OutlivesAFailureAndReadsTheStatusOnlyAfterAChange(t *testing.T) {
	onFaultySite(t, first, first, func(t *testing.T, s *faultySite, a *Live) {
		s.failAt = 1
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		require.NoError(t, a.Run(ctx, env.Live{}))
		assert.Len(t, s.status.Cluster.Keys, 1)
		assert.Equal(t, "a", s.active("a", "any", ""))
		assert.Equal(t, model.ReasonNoKey, s.active("a", "any", "unknown"))
		assert.Equal(t, 3, s.reads)
	})
}

func TestFollow_AFollowerActivatesNothingButLearnsOfARotation(t *testing.T) {
	onFaultySite(t, first+second, first, func(t *testing.T, s *faultySite, _ *Live) {
		s.follower = true
		s.follow("b")
		s.start("b", first+second)
		s.follow("a")
		assert.Equal(t, "a", s.active("a", "any", ""))
		s.follow("b")
		s.follow("a")
		assert.Equal(t, "b", s.active("a", "any", ""))
	})
}

func TestFollow_ClearsTheWarningsOfAKeyringThatWasCorrected(t *testing.T) {
	for _, mistake := range []string{first + second, "damaged"} {
		s := newSite(t, first, first)
		s.follow("a")
		for _, s.texts["a"] = range []string{mistake, first} {
			_, _ = s.nodes["a"].Reload()
			assert.Equal(t, s.texts["a"] == first, s.follow("a") == "")
		}
	}
}

func TestPoll_IsBlockedNeitherByASilentNodeNorByOneThatHasLeft(t *testing.T) {
	for _, fault := range []func(*faultySite){
		func(s *faultySite) { s.silent = true },
		func(s *faultySite) { s.status.Workers[1].State = messages.WorkerState_LEFT },
	} {
		onFaultySite(t, first, "", func(t *testing.T, s *faultySite, _ *Live) {
			fault(s)
			assert.Equal(t, "a", s.active("a", "any", ""))
		})
	}
}

func TestRefresh_SharesOnlyARoundThatBeganAfterTheCall(t *testing.T) {
	onFaultySite(t, first, first, func(t *testing.T, s *faultySite, a *Live) {
		s.delay = time.Second
		var callers sync.WaitGroup
		callers.Go(func() { _, _ = a.refresh(t.Context(), false) })
		synctest.Wait()
		s.follow("b") // activates a key that the running round has missed
		for range 5 {
			callers.Go(func() {
				now, _ := a.refresh(t.Context(), false)
				assert.Len(t, now.versions, 1)
			})
		}
		ctx, cancel := context.WithTimeout(t.Context(), s.delay/2)
		defer cancel()
		_, err := a.refresh(ctx, false)
		assert.Equal(t, model.CodeDeadlineExceeded, model.CodeOf(err))
		callers.Wait()
		assert.Equal(t, 2, s.reads)
	})
}

func TestRetireUnused_SparesAnActiveKeyOfThisNodeIfNoNodeAnswers(t *testing.T) {
	s := newSite(t, first, first)
	s.follow("a")
	a := s.nodes["a"]
	clear(s.nodes)
	require.NoError(t, a.RetireUnused(t.Context()))
	assert.Zero(t, s.status.Cluster.Keys[0].RetiredAt)
}

func TestFollow_IgnoresADifferentSecretForARetiredVersion(t *testing.T) {
	s := newSite(t, first, first)
	s.follow("a")
	s.status.Cluster.Keys[0].RetiredAt = 10
	s.start("a", line("default", 1, "x")+second)
	s.start("b", s.texts["a"])
	assert.Empty(t, s.follow("a"))
	assert.Equal(t, "b", s.active("a", "any", ""))
}
