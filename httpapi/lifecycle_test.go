package httpapi

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/messages"
)

func (g *fakeGateway) Lifecycle(_ context.Context, _, prefix string) ([]*messages.LifecycleRule, error) {
	return slices.DeleteFunc(slices.Clone(g.lifecycle),
		func(r *messages.LifecycleRule) bool { return !strings.HasPrefix(r.Prefix, prefix) }), nil
}

func (g *fakeGateway) SetLifecycle(_ context.Context, set *messages.SetLifecycle) (int, error) {
	others := slices.DeleteFunc(g.lifecycle, func(r *messages.LifecycleRule) bool { return r.Prefix == set.Prefix })
	removed := len(g.lifecycle) - len(others)
	g.lifecycle = append(others, set.Rules...)
	return removed, nil
}

func (g *fakeGateway) LifecycleEffect(context.Context, *messages.SetLifecycle) (*messages.LifecycleEffect, error) {
	return &messages.LifecycleEffect{
		Covered: &messages.FileCount{Files: 3, Bytes: 30}, Expired: &messages.FileCount{Files: 1, Bytes: 10},
	}, nil
}

func TestLifecycle_ARuleIsTriedSetAndRemoved(t *testing.T) {
	w := inMemory(t, Config{})
	send := func(method, query, body string) string {
		return string(w.do(method, storageURL+"/lifecycle"+query, strings.NewReader(body)).body)
	}
	const rule = `{"prefix":"/c/","expire_after_seconds":9,"move_to_tier":3,"move_after_seconds":8,"evict":true,` +
		`"keep_versions_seconds":0,"remove_delete_markers":true,"abort_uploads_after_seconds":7}`
	const newest = `{"prefix":"/c/","keep_versions_seconds":1,"keep_newest_versions":3}`
	const effect = `{"dry_run":true,"files":3,"bytes":30,"expired":{"files":1,"bytes":10},`
	assert.Contains(t, send("PUT", "?dry_run=true", rule), effect)
	assert.Empty(t, w.gw.lifecycle)
	for query, body := range map[string]string{"?prefix=/c/": "", "": `{"prefix":"/c/"}`} {
		assert.JSONEq(t, `{"tenant":"default","rules":[`+newest+`]}`, send("PUT", "", newest))
		assert.JSONEq(t, `{"tenant":"default","rules":[`+rule+`]}`, send("PUT", "", rule))
		assert.JSONEq(t, `{"tenant":"default","rules":[]}`, send("GET", "?prefix=/d", ""))
		assert.Contains(t, send("DELETE", "?prefix=/c/&dry_run", ""), effect)
		assert.Contains(t, send("DELETE", "?prefix=/c&dry_run", ""), "not_found")
		assert.Contains(t, send("DELETE", "?prefix=/d/", `{"prefix":"/c/"}`), "different prefixes")
		assert.Empty(t, send("DELETE", query, body))
		assert.Contains(t, send("DELETE", query, body), "not_found")
	}
}

func TestLifecycle_OnlyAnExplicitZeroEndsTheExemptionOfTheNewestVersions(t *testing.T) {
	w := inMemory(t, Config{})
	for _, step := range []struct {
		fields string
		kept   uint32
	}{
		{`"keep_newest_versions":3`, 3},
		{`"evict":true`, 3}, // as a client of release 0.1 sends it
		{`"keep_newest_versions":0`, 0},
	} {
		body := `{"prefix":"/c/","keep_versions_seconds":1,` + step.fields + "}"
		assert.Equal(t, 200, w.do("PUT", storageURL+"/lifecycle", strings.NewReader(body)).status, body)
		assert.Equal(t, step.kept, w.gw.lifecycle[0].KeepNewestVersions, body)
	}
}

func TestLifecycle_ABadRuleIsRejectedWithTheReason(t *testing.T) {
	w := inMemory(t, Config{})
	for fields, reason := range map[string]string{
		`"evict":true`:                                    "is required",
		`"prefix":"c/","evict":true`:                      "must start with",
		`"prefix":"/.s3/","evict":true`:                   "/.s3/ is reserved",
		`"prefix":"/c/","evict":false`:                    "no action",
		`"prefix":"/c/","evict":1`:                        "true or false",
		`"prefix":"/c/","expire_after":1`:                 "did you mean",
		`"prefix":"/c/","expire_after_seconds":0`:         "seconds from 1",
		`"prefix":"/c/","expire_after_seconds":1e30`:      "seconds from 1",
		`"prefix":"/c/","keep_versions_seconds":-1`:       "seconds from 0",
		`"prefix":"/c/","move_after_seconds":1`:           "needs",
		`"prefix":"/c/","keep_newest_versions":1`:         "needs a positive",
		`"prefix":"/c/","keep_newest_versions":101`:       "from 0 to 100",
		`"prefix":"/c/","move_to_tier":4`:                 "must be 1",
		`"prefix":"/c/","move_after_seconds":99999999999`: "seconds from 0",
	} {
		r := w.do("PUT", storageURL+"/lifecycle", strings.NewReader("{"+fields+"}"))
		wantError(t, r, 400, "invalid_argument")
		assert.Contains(t, string(r.body), reason, fields)
	}
	assert.Empty(t, w.gw.lifecycle)
}
