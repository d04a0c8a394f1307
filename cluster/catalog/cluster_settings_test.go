package catalog_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

func TestSetTier_DoesNotUndoAConcurrentChange(t *testing.T) {
	r := newRig(t)
	changeOf := func(read *messages.TierRow, prefix string) *messages.Command {
		cmd := setTier(&messages.TierRow{Tier: 2, Prefixes: []string{prefix}})
		cmd.GetSetTier().IfRow = read
		return cmd
	}
	present := func() *messages.TierRow { return tier.RowOrEmpty(r.c.Cluster().Tiers, model.TierImportant) }
	read := present()
	r.mustDo(changeOf(read, "/first/"))
	r.refuses(model.CodePreconditionFailed, changeOf(read, "/second/"))
	r.mustDo(changeOf(present(), "/second/"))
}

func TestSetRule_IsNotedForAReplayAlsoWithoutVersioning(t *testing.T) {
	rule := setRule(&messages.LifecycleRule{Prefix: "/logs/", ExpireAfterSeconds: 60})
	r, old := newRig(t), newRigAt(t, model.Version02-1)
	index := r.mustDo(rule).Version
	assert.Equal(t, index, r.c.Cluster().RulesEditedAt)
	old.mustDo(rule)
	assert.Zero(t, old.c.Cluster().RulesEditedAt)
}
