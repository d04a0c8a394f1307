package admin

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/cluster/settings"
	"tiercel/httpapi/fixtures"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

// FuzzTier lays any JSON over the row of a tier: what is taken is within the limits
// that the catalog has.
func FuzzTier(f *testing.F) {
	for _, s := range []string{
		`{"copies":2,"min_copies":1,"disk_preference":"hdd"}`, `{"prefixes":["/a/","/b"],"suffixes":[".x"]}`,
		`{"copies":null}`, `{"copies":17}`,
		`{"copies":1e3}`, `{"copeis":1}`, `{"prefixes":[{}]}`, `[]`, `{"prefixes":["/models/"]}`,
	} {
		f.Add([]byte(s), uint8(3))
	}
	f.Fuzz(func(t *testing.T, body []byte, tier uint8) {
		tier = tier%3 + 1
		given, err := parse.DecodeTree(body)
		if fixtures.Refused(t, err) {
			return
		}
		set, err := decodeTier(given, fixtures.Cluster(), model.Tier(tier))
		if fixtures.Refused(t, err) {
			return
		}
		row := set.Tier
		require.Equal(t, uint32(tier), row.Tier)
		require.LessOrEqual(t, row.Copies, uint32(maxCopies))
		require.LessOrEqual(t, row.MinCopies, uint32(maxCopies))
		for _, p := range row.Prefixes {
			require.NoError(t, model.CheckPrefix(p))
		}
		require.LessOrEqual(t, len(row.Prefixes)+len(row.Suffixes), maxTierPatterns)
	})
}

// FuzzConfigVersion reads any If-Match of a configuration.
func FuzzConfigVersion(f *testing.F) {
	for _, s := range []string{`17`, `"17"`, `*`, `W/"1"`, `"1`, `-1`, ``, ` 5 `} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		version, whichever, err := readConfigVersion(raw)
		if err != nil {
			require.Contains(t, []model.Code{
				model.CodeInvalidArgument, model.CodePreconditionFailed,
			}, model.CodeOf(err))
			return
		}
		require.False(t, whichever && version != 0)
	})
}

// FuzzQuota reads any body as a limit: what is taken names a tenant, and says of the
// limit exactly what the JSON says, so none is taken away by mistake.
func FuzzQuota(f *testing.F) {
	for _, s := range []string{
		`{"tenant":"acme","limit_bytes":5}`, `{"tenant":"acme","limit_bytes":null}`, `{"tenant":"acme"}`,
		`{"limit_bytes":-1}`, `{"tenant":7,"limit_bytes":1.5}`,
		`{"tenant":"_tiercel","limit_bytes":9223372036854775808}`, `{"tenant":"a","limit_bytes":"5"}`,
		`{"tenant":"a","limit_bytes":1e3}`, `{"tenant":"a","limit_bytes":-0}`,
		`{"tenant":"a","limit_files":3}`, `{"tenant":"a","limit_files":null,"limit_bytes":1}`,
	} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		obj, err := parse.DecodeObject(body, "tenant", "limit_bytes", "limit_files")
		if fixtures.Refused(t, err) {
			return
		}
		changes, err := decodeQuota(obj)
		if fixtures.Refused(t, err) {
			return
		}
		require.Len(t, changes, len(obj)-1, "one change for each limit that is given")
		for _, change := range changes {
			require.NoError(t, model.CheckTenant(change.Tenant))
			said, remove, limit := obj["limit_bytes"], change.Remove, change.LimitBytes
			if files := change.Files; files != nil {
				said, remove, limit = obj["limit_files"], files.Remove, files.Files
			}
			require.Equal(t, said == nil, remove)
			if number, given := said.(json.Number); given {
				n, err := number.Int64()
				require.True(t, err == nil && n == limit && n >= 0)
			}
		}
	})
}

// FuzzExplainQuery reads any query and tenant of an explanation.
func FuzzExplainQuery(f *testing.F) {
	for _, s := range []string{
		"path=/a", "tier=2&size=5", "path=/models/x&size=5497558138880&from=n-1", "path=%2f..&tier=0", "tier=",
		"size=-1&tier=1", "path=/%00",
	} {
		f.Add([]byte(s), "acme")
	}
	f.Fuzz(func(t *testing.T, query []byte, tenant string) {
		params, err := parse.StrictQuery(query, "path", "size", "tier", "from")
		if fixtures.Refused(t, err) {
			return
		}
		c := &request.Call{Params: params}
		if tenant != "" {
			c.Headers.Tenant = []byte(tenant)
		}
		if _, err := parse.Tenant(c.Headers.Tenant); fixtures.Refused(t, err) { // as before every handler
			return
		}
		r, err := readExplain(c)
		if fixtures.Refused(t, err) {
			return
		}
		require.NoError(t, model.CheckTenant(r.tenant))
		require.True(t, r.path != "" || r.tier.Valid(), "about nothing")
		require.True(t, r.tier == model.TierUnset || r.tier.Valid())
		if r.path != "" {
			require.NoError(t, model.CheckPath(r.path))
		}
		require.LessOrEqual(t, r.size, uint64(model.MaxContentBytes))
		require.LessOrEqual(t, len(r.from), 128)
	})
}

func FuzzMergePatch(f *testing.F) {
	for _, s := range []string{
		`{}`, fixtures.ConfigText, `{"placement":{"weights":{"io_load":0.1,"latency":0.2}}}`, `{"disk":null}`,
		`{"rebalance":{"spread":1e-400}}`, `{"version":12.0}`,
		`{"a.b":{"c":[1,"x",{"y":null}]}}`, `{"placement":{"weights":{"latency":0.1000001}}}`,
		`{"scrub_bytes_per_second":18446744073709551615}`, `{"\ud800":1}`,
	} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		old := fixtures.Cluster().Settings
		if s, _, err := patchOf(raw, nil); !fixtures.Refused(t, err) {
			require.InDelta(t, 1, s.WeightFree+s.WeightDisk+s.WeightLoad+s.WeightLatency, 0.002)
		}
		s, _, err := patchOf(raw, old)
		require.True(t, proto.Equal(fixtures.Cluster().Settings, old), "what was there is not touched")
		if fixtures.Refused(t, err) {
			return
		}
		require.Equal(t, old.Version, s.Version)
		require.Empty(t, settings.WrongShare(s))
		require.InDelta(t, 1, s.WeightFree+s.WeightDisk+s.WeightLoad+s.WeightLatency, 0.002)
		require.True(t, s.WarnUsedShare <= s.FullUsedShare && s.FullUsedShare <= s.ReadOnlyUsedShare)
		// The whole document, laid over the old one, is the same settings again.
		doc, err := json.Marshal(ConfigTree(s))
		require.NoError(t, err)
		again, _, err := patchOf(doc, old)
		require.NoError(t, err, "%s", doc)
		require.True(t, proto.Equal(s, again), fmt.Sprint(s, again))
	})
}

func patchOf(body []byte, old *messages.Settings) (*messages.Settings, []string, error) {
	patch, err := parse.DecodeTree(body)
	if err != nil {
		return nil, nil, err
	}
	return decodePatch(patch, old)
}
