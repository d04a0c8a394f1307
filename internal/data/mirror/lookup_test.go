package mirror

import (
	"context"
	"net/http"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/mirroring"
	"tiercel/cluster/model"
	"tiercel/internal/env"
)

func withoutStore(t *testing.T) *Mirror {
	return &Mirror{
		env: env.Live{}, ctx: t.Context(), log: quiet, lookups: map[key]*lookup{}, failures: map[key]failure{},
	}
}

func TestShare_CachesATransientFailureOnlyBriefly(t *testing.T) {
	for result, ttl := range map[error]time.Duration{
		nil: lookupTTL, model.Errorf(model.CodeNotFound, op, "no such repository"): lookupTTL, errOffline: retryAfter,
	} {
		synctest.Test(t, func(t *testing.T) {
			m, run := withoutStore(t), func(context.Context) (string, error) { return "", result }
			first := m.share(key{}, lookupTTL, run)
			pass(ttl - time.Second)
			assert.Same(t, first, m.share(key{}, lookupTTL, run), result)
			pass(2 * time.Second)
			assert.NotSame(t, first, m.share(key{}, lookupTTL, run), result)
		})
	}
}

func TestShare_LimitsLookupsUntilTheyTimeOutOrExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := withoutStore(t)
		share := func(i int) *lookup {
			return m.share(key{ref: strconv.Itoa(i)}, lookupTTL, func(ctx context.Context) (string, error) {
				return "", m.env.Wait(ctx, nil)
			})
		}
		for i := range maxLookups {
			require.NotNil(t, share(i))
		}
		assert.NotNil(t, share(0), "it is in flight")
		_, err := m.cachedCommit(t.Context(), Request{})
		assert.Equal(t, model.CodeOverloaded, model.CodeOf(err))

		pass(lookupTimeout)
		for i := range maxCachedLookups {
			m.lookups[key{ref: strconv.Itoa(i)}] = &lookup{expires: time.Now()}
		}
		assert.Nil(t, share(-1))
		pass(time.Second)
		assert.NotNil(t, share(-1))
	})
}

func TestFind_ALookupOutlivesItsClient(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		m, commit, resume := w.start(), w.commit("main", "1"), w.stall("/revision/")
		_, err := w.find(m, "main")
		assert.Equal(t, model.CodeOverloaded, model.CodeOf(err))
		resume()
		assert.Equal(t, commit, w.fetch(m, "main").Commit)
		assert.Len(t, w.hub.Requests("/revision/main"), 1)
	})
}

func TestFind_ARevisionKeepsItsCommitDuringTheFetchOfItsTenant(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.stall("/objects/")
		old, second := w.commit("main", "1"), w.start()
		w.fetch(w.start(), "main")
		moved, elsewhere := w.commit("main", "2"), mirroring.Repo{Kind: "models", Name: "o/else"}
		for req, want := range map[*Request]string{
			{Tenant: tenant, Repo: repo, Revision: "main"}:      old,
			{Tenant: tenant, Repo: repo, Revision: old}:         old,
			{Tenant: tenant, Repo: repo, Revision: "v1"}:        w.commit("v1", "3"),
			{Tenant: "other", Repo: repo, Revision: "main"}:     moved,
			{Tenant: "other", Repo: repo, Revision: old}:        old,
			{Tenant: tenant, Repo: elsewhere, Revision: "main"}: w.hub.Commit(elsewhere.Name, "main", files{"f": ""}),
		} {
			f, err := second.Find(t.Context(), *req)
			require.NoError(t, err)
			assert.Equal(t, []string{req.Tenant, want}, []string{f.req.Tenant, f.Commit})
		}
		assert.Len(t, w.hub.Requests("/tree/"+old), 2, "once for each tenant")
	})
}

func TestFind_SendsNothingUpstreamThatItMustNot(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		m := w.start()
		for _, req := range []Request{
			{Tenant: "unlisted", Repo: repo, Revision: "main"},
			{Tenant: tenant, Repo: repo, Revision: refreshRef},
			{Tenant: tenant, Repo: repo, Revision: model.LatestRelease},
		} {
			_, err := m.Find(t.Context(), req)
			assert.NoError(t, err)
		}
		stop(m)
		_, err := w.find(m, "main")
		assert.Equal(t, model.CodeOverloaded, model.CodeOf(err))
		_, err = m.join(Request{}, "commit")
		assert.Equal(t, errStopped, err)
		assert.Empty(t, w.hub.Requests(""))
	})
}

func TestFind_WarnsOfAFailedLookupButNotOfATypo(t *testing.T) {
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
		w.fetch(m, "main")
		second := w.commit("main", "2")
		expect := func(m *Mirror, current, why string) {
			w.fetch(m, "main")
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
