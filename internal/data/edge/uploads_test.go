package edge

import (
	"context"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/cluster/tier"
	"tiercel/cluster/upgrade"
	"tiercel/messages"
)

// multipartRig is an edge whose cluster begins uploads, and describes the file /a.
type multipartRig struct {
	*Client
	version  uint32
	rules    *messages.EncodingRules
	manifest *messages.ReadManifestReply
	lookups  int
}

func newMultipartRig(version uint32) *multipartRig {
	r := &multipartRig{version: version, manifest: &messages.ReadManifestReply{
		Extents: []*messages.Extent{{Volume: 1, BodyBytes: 10}}, Start: 20, Volumes: []*messages.VolumeRow{on(1, "a")},
	}}
	r.Client = New(Config{
		Asker: r, Keys: FixedKeys{"": {ID: 10}, "hr": {ID: 11}}, StepTimeout: time.Hour,
		Ready: func() (bool, string) { return true, "" },
	})
	return r
}

func (r *multipartRig) encryptWith(key string) {
	r.rules = &messages.EncodingRules{
		Version: r.rules.GetVersion() + 1, Rules: []*messages.EncodingRule{{Prefix: "/", Encrypt: true, KeyName: key}},
	}
}

func (r *multipartRig) Ask(_ context.Context, _ *actor.PID, msg messages.Headed) (proto.Message, error) {
	if edit, ok := msg.(*messages.EditVersions); ok {
		m := edit.GetMultipart()
		_, err := upgrade.Fit(upgrade.Added, m, r.version)
		reply := &messages.MutationReply{
			Error: messages.FromError(err), Result: &messages.CommandResult{Tier: m.File.Tier},
		}
		if err == nil && m.File.RulesVersion != nil && *m.File.RulesVersion != r.rules.GetVersion() {
			reply.Error = because(model.CodeConflict, model.ReasonRulesChanged)
		}
		return reply, nil
	}
	r.lookups++
	switch msg.(type) {
	case *messages.Query:
		return &messages.QueryReply{Encoding: r.rules}, nil
	case *messages.ReadManifest:
		return r.manifest, nil
	}
	return &messages.ClusterStatusReply{
		Cluster: &messages.ClusterRow{ClusterVersion: r.version, Tiers: tier.DefaultRows()},
	}, nil
}

func (r *multipartRig) begin(t *testing.T, asked model.Encryption) (*messages.FileRow, error) {
	return r.BeginMultipart(t.Context(), &messages.ChangeMultipart{
		Tenant: "default",
		File:   &messages.FileAttributes{Path: "/cache/a", Encryption: messages.StoredEncryption(asked)},
	})
}

func TestBeginMultipart_FollowsTheCurrentRuleAndReadsItOnlyAfterAChange(t *testing.T) {
	r := newMultipartRig(model.Version02)
	for changes, key := range []string{"", "hr"} {
		r.encryptWith(key)
		for range 2 {
			row, err := r.begin(t, model.Encryption{})
			require.NoError(t, err)
			require.NotNil(t, row.Encryption)
			assert.Equal(t, key, row.Encryption.KeyName)
			assert.Equal(t, changes+1, r.lookups)
		}
	}
	row, err := r.begin(t, model.Encryption{Mode: model.WithCustomerKey})
	require.NoError(t, err)
	assert.True(t, row.NeedsCustomerKey())
	_, err = r.begin(t, model.Encryption{Mode: model.WithNamedKey, KeyName: "unknown"})
	assert.Equal(t, model.ReasonNoKey, model.ReasonOf(err))
}

func TestBeginMultipart_ReadsTheRuleAndTheTierBeforeAnUpgradeIsFinalized(t *testing.T) {
	r := newMultipartRig(model.Version02 - 1)
	r.encryptWith("hr")
	row, err := r.begin(t, model.Encryption{})
	require.NoError(t, err)
	assert.Equal(t, []any{"hr", uint32(3)}, []any{row.Encryption.GetKeyName(), row.Tier})
}

func TestShareableExtents_AreThoseThatAWrittenPartWouldEqual(t *testing.T) {
	named := model.Encryption{Mode: model.WithNamedKey, KeyName: "hr"}
	type copying struct {
		*multipartRig
		req    *model.PutRequest
		source *messages.FileRow
	}
	encryptSource := func(c copying) { c.source.Encryption = messages.StoredEncryption(named) }
	for name, test := range map[string]struct {
		change func(copying)
		shares bool
	}{
		"both are plain":              {func(copying) {}, true},
		"the upload has the same key": {func(c copying) { encryptSource(c); c.req.Encryption = named }, true},
		"the rule has the same key":   {func(c copying) { encryptSource(c); c.encryptWith("hr") }, true},
		"the rule has another key":    {func(c copying) { encryptSource(c); c.encryptWith("") }, false},
		"only the source has a key":   {encryptSource, false},
		"only the upload has a key":   {func(c copying) { c.req.Encryption = named }, false},
		"only the rule has a key":     {func(c copying) { c.encryptWith("hr") }, false},
		"another tier":                {func(c copying) { c.source.Tier = 2 }, false},
		"a worker is down":            {func(c copying) { c.manifest.Away = []string{"a"} }, false},
		"a replica is damaged":        {func(c copying) { c.manifest.Volumes[0].Members[0].Damaged = true }, false},
		"there is no master":          {func(c copying) { c.manifest.Unchecked = true }, false},
		"an older cluster":            {func(c copying) { c.version-- }, false},
	} {
		c := copying{
			multipartRig: newMultipartRig(model.Version02), source: &messages.FileRow{Tier: 1, Manifest: 5},
			req: &model.PutRequest{
				Tenant: "default", FinalPath: "/b", Placed: model.TierCritical, Size: 10,
				CopyOf: &model.Source{Path: "/a"},
			},
		}
		test.change(c)
		extents, start := c.ShareableExtents(t.Context(), c.req, c.source, 20)
		assert.Equal(t, test.shares, len(extents) == 1 && start == 20, name)
	}
}
