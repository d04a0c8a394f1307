package catalog_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/reflect/protoreflect"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// ask returns the result of a query of the default tenant, which must succeed.
func ask[R any](r *rig, q messages.QueryFor[R]) R {
	r.t.Helper()
	result, err := messages.Ask(r.t.Context(), messages.QueryFunc(r.c.Query), "default", q)
	require.NoError(r.t, err)
	return result
}

// allQueries returns a query of each kind, about dir if the kind has a prefix or a directory.
func allQueries(tenant, dir string, change *messages.SetLifecycle) (all []*messages.Query) {
	kinds := new(messages.Query).ProtoReflect().Descriptor().Oneofs().ByName("kind").Fields()
	values := map[protoreflect.Name]string{"prefix": dir, "directory": dir, "ref": model.LatestRelease}
	for i := range kinds.Len() {
		q := &messages.Query{Tenant: tenant}
		kind := q.ProtoReflect().Mutable(kinds.Get(i)).Message()
		for name, value := range values {
			if field := kind.Descriptor().Fields().ByName(name); field != nil {
				kind.Set(field, protoreflect.ValueOfString(value))
			}
		}
		switch k := kind.Interface().(type) {
		case *messages.EffectQuery:
			k.Change = change
		case *messages.PartsQuery:
			k.Upload = partOf("u", "")
		case *messages.UploadLeaseQuery:
			k.Upload, k.Name = partOf("u", ""), "l"
		case *messages.UploadsQuery:
			k.AllBuckets = true
		}
		all = append(all, q)
	}
	return append(all, messages.NewQuery(tenant, &messages.ReleaseQuery{Prefix: dir, Ref: model.LatestRelease}))
}

func TestQuery_EveryKindIsCheckedAndAnswered(t *testing.T) {
	r := newRig(t)
	for _, q := range allQueries("default", "/m/", nil) {
		assert.NoError(t, q.Check(), q)
		assert.NotEqual(t, string(model.CodeInternal), r.c.Query(q).Error.GetCode(), q)
		q.Tenant = "default\x00"
		assert.Equal(t, q.Traits().GetAllTenants(), q.Check() == nil, q)
	}
	for _, q := range allQueries("default", "relative", nil) {
		assert.Equal(t, strings.Contains(q.String(), "relative"), q.Check() != nil, q)
	}
	assert.Error(t, messages.NewQuery("default", &messages.UploadsQuery{NamePrefix: "a\x00"}).Check())
	assert.Error(t, (&messages.Query{Tenant: "default"}).Check())
}

func TestAskAll_JoinsThePagesAndLeavesTheQueryUnchanged(t *testing.T) {
	r, q := newRig(t), &messages.BucketsQuery{Limit: 2}
	for _, name := range []string{"a", "b", "c", "d", "e"} {
		r.mustDo(changeBucket(name, &messages.BucketRow{}, nil))
	}
	all, err := messages.AskAll(t.Context(), messages.QueryFunc(r.c.Query), "default", q)
	require.NoError(t, err)
	assert.Len(t, all.Buckets, 5)
	assert.Empty(t, q.After)
}
