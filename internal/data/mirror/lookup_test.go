package mirror

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/internal/data/credit"
	"tiercel/internal/env"
)

func withoutStore(t *testing.T) *Mirror {
	m := New(env.Live{}, Settings{}, nil, quiet, nil)
	m.ctx = t.Context()
	return m
}

func TestShare_CachesATransientFailureOnlyBriefly(t *testing.T) {
	for result, ttl := range map[error]time.Duration{
		nil: lookupTTL, model.Errorf(model.CodeNotFound, op, "no such repository"): failureTTL, errOffline: retryAfter,
	} {
		synctest.Test(t, func(t *testing.T) {
			m, run := withoutStore(t), func(context.Context) (string, error) { return "", result }
			first := m.lookups.share(m, "", key{}, run)
			pass(ttl - time.Second)
			assert.Same(t, first, m.lookups.share(m, "", key{}, run), result)
			pass(2 * time.Second)
			assert.NotSame(t, first, m.lookups.share(m, "", key{}, run), result)
		})
	}
}

func TestShare_LimitsJobsUntilTheyEndOrExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := withoutStore(t)
		share := func(i int) *job[string] {
			return m.lookups.share(m, "", key{ref: strconv.Itoa(i)}, func(ctx context.Context) (string, error) {
				m.env.Sleep(ctx, time.Second)
				return "", errOffline
			})
		}
		for i := range maxLookups {
			require.NotNil(t, share(i))
		}
		assert.NotNil(t, share(0), "it is running")
		_, err := share(-1).wait(t.Context(), m)
		assert.Equal(t, model.CodeOverloaded, model.CodeOf(err))

		pass(time.Second)
		for i := range maxResults {
			m.lookups.jobs[key{ref: strconv.Itoa(i)}] = &job[string]{expires: time.Now().Add(time.Second)}
		}
		assert.Nil(t, share(-1))
		pass(time.Second)
		assert.NotNil(t, share(-1))
	})
}

func TestEnsure_ALookupOutlivesItsClient(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		m, commit, resume := w.start(), w.commit("main", "1"), w.stall("/revision/")
		_, err := w.find(m, "main")
		assert.Equal(t, model.CodeOverloaded, model.CodeOf(err))
		resume()
		assert.Equal(t, commit, w.list(m, "main").ID)
		assert.Len(t, w.hub.Requests("/revision/main"), 1)
	})
}

func TestRefresh_MovesMainOnlyAfterItsFilesAreFetchedAndNotAfterARollback(t *testing.T) {
	for _, rollsBack := range []bool{false, true} {
		inWorld(t, func(t *testing.T, w *world) {
			w.settings.Refresh = lookupTTL
			m, old, first := w.start(), w.commit("main", "0"), w.commit("main", "1")
			w.list(m, old)
			w.load(m, "main")
			next, resume := w.hub.Commit(repo.Name, "main", files{"f": "2", "g": "3"}), w.stall("/objects/")
			pass(w.settings.Refresh)
			w.list(m, "main")
			assert.Equal(t, first, w.resolve(model.LatestRelease))
			want := next
			if rollsBack {
				_, err := w.releases.Activate(t.Context(), repo.Directory(), old, nil)
				require.NoError(t, err)
				want = old
			}
			resume()
			assert.Equal(t, want, w.resolve(model.LatestRelease))
			assert.Equal(t, 1, w.published(next))
		})
	}
}

func TestEnsure_SendsNothingUpstreamThatItMustNot(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		m := w.start()
		for _, req := range []Request{
			{Tenant: "unlisted", Repo: repo, Revision: "main"},
			{Tenant: tenant, Repo: repo, Revision: "a/b"},
		} {
			_, err := m.Ensure(t.Context(), req)
			assert.NoError(t, err)
		}
		stop(m)
		_, err := w.find(m, "main")
		assert.Equal(t, model.CodeOverloaded, model.CodeOf(err))
		assert.Empty(t, w.hub.Requests(""))
	})
}

func TestEnsure_WarnsOfAFailedLookupButNotOfATypo(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		m := w.start()
		w.hub.Handle("gated", respond(http.StatusForbidden))
		for warnings, revision := range []string{"typo", "gated"} {
			_, err := w.find(m, revision)
			assert.Error(t, err)
			assert.Len(t, m.Warnings(), warnings)
		}
	})
}

func TestRefresh_ChecksOncePerIntervalEvenAfterAFailure(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		never := w.start()
		w.settings.Refresh = 2 * lookupTTL
		m, first := w.start(), w.commit("main", "1")
		w.list(m, "main")
		second := w.commit("main", "2")
		expect := func(m *Mirror, current, why string) {
			w.list(m, "main")
			assert.Equal(t, current, w.resolve(model.LatestRelease), why)
		}
		expect(m, first, "the release is new")
		pass(w.settings.Refresh)
		expect(never, first, "it has no interval")
		w.hub.Handle("/revision/", respond(http.StatusBadGateway))
		expect(m, first, "the check fails")
		assert.Len(t, m.Warnings(), 1)
		w.hub.Handle("/revision/", nil)
		pass(lookupTTL)
		expect(m, first, "the next check is not due")
		pass(lookupTTL)
		expect(m, second, "it is due")
		assert.Empty(t, m.Warnings())

		w.commit("main", "3")
		w.settings.Allow, w.settings.Refresh = nil, time.Millisecond
		expect(w.start(), second, "the repository is no longer allowed")
		assert.Len(t, w.hub.Requests("/tree/"), 2)
	})
}

func TestWarnings_AreTheLatestFailuresAndExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := withoutStore(t)
		for i := range maxWarnings + 1 {
			m.report(Request{Revision: strconv.Itoa(i)}, errOffline)
			pass(time.Second)
		}
		assert.Len(t, m.Warnings(), maxWarnings)
		assert.NotContains(t, m.failures, key{ref: "0"})
		pass(warningTTL)
		assert.Empty(t, m.Warnings())
	})
}

func TestPool_APrincipalLeavesJobsForOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := withoutStore(t)
		run := func(ctx context.Context) (string, error) {
			m.env.Sleep(ctx, time.Second)
			return "", nil
		}
		fill := func(tenant, name string) (n int) {
			for m.lookups.share(m, credit.Owner(tenant, name), key{ref: name + strconv.Itoa(n)}, run) != nil {
				n++
			}
			return n
		}
		assert.Equal(t, []int{12, 2, 1}, []int{fill("a", "ann"), fill("a", "bob"), fill("b", "eve")})
		pass(time.Second)
	})
}

func TestLookup_PublishesAndTagsCountAgainstTheReader(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.commit("v1", "weights")
		req := Request{Tenant: tenant, Repo: repo, Revision: "v1", Owner: credit.Owner(tenant, "ann")}
		_, err := w.start().Ensure(t.Context(), req)
		require.NoError(t, err)
		pass(time.Second)
		for _, action := range []string{"PUBLISH", "TAG"} {
			sender, _ := w.senders.Load(action)
			assert.Equal(t, "ann", sender, action)
		}
	})
}

func TestEnsure_ACommitNeverTakesTheNameOfATag(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		m, planted := w.start(), w.commit("pull", "planted")
		revisions := []string{planted[:4], planted[:8], strings.ToUpper(planted[:39])}
		for _, revision := range revisions {
			w.hub.Handle("/revision/"+revision, func(to http.ResponseWriter, _ *http.Request) {
				_, _ = fmt.Fprintf(to, `{"sha":%q}`, planted)
			})
			assert.Equal(t, "planted", w.load(m, revision), "the upstream expands it")
			assert.Empty(t, w.resolve(revision))
			w.hub.Handle("/revision/"+revision, nil)
		}
		pass(lookupTTL)
		for _, tag := range revisions {
			commit := w.commit(tag, "genuine")
			assert.Equal(t, "genuine", w.load(m, tag))
			assert.Equal(t, commit, w.resolve(tag))
		}
	})
}

func TestAreaOf_DoesNotRelyOnTheIDOfTheArea(t *testing.T) {
	a, b := AreaOf(repo, strings.Repeat("a", 40)), AreaOf(repo, strings.Repeat("b", 40))
	assert.True(t, model.InPrivateStaging(a))
	assert.NotEqual(t, model.WritersOf(a), model.WritersOf(b))
}
