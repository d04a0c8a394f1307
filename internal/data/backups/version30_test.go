package backups

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/catalog/guard"
	"tiercel/messages"
)

// oldCluster has one bucket with a public access block. Like a catalog of version 30, it installs every entry as it is.
type oldCluster struct {
	Cluster
	public []string
}

func (*oldCluster) Query(context.Context, *messages.Query) (*messages.QueryReply, error) {
	block := &messages.BucketRow{PublicAccessBlock: "<C><BlockPublicAcls>true</BlockPublicAcls></C>"}
	return &messages.QueryReply{
		Buckets: &messages.BucketsPage{Buckets: []*messages.NamedBucket{{Name: "blocked", Row: block}}},
	}, nil
}

func (c *oldCluster) Restore(_ context.Context, step *messages.Restore) (*messages.CommandResult, error) {
	res := &messages.CommandResult{}
	for _, in := range step.Entries {
		if in.GetFile().Attributes.Public {
			c.public = append(c.public, in.Path)
		}
		res.Verdicts = append(res.Verdicts, byte(messages.RestoreVerdict_RESTORE_DONE))
	}
	return res, nil
}

func TestServe_DropsForbiddenACLsBeforeAnUpgradeIsFinalized(t *testing.T) {
	c, step := &oldCluster{}, &messages.Restore{Action: messages.Restore_INSTALL}
	for _, path := range []string{"/block/a", "/blocked/a"} {
		step.Entries = append(step.Entries, &messages.BackupEntry{Tenant: "t", Path: path,
			Kind: &messages.BackupEntry_File{File: &messages.BackupFile{Attributes: &messages.FileRow{Public: true}}},
		})
	}
	call := &messages.BackupCall{Kind: &messages.BackupCall_Restore{Restore: step}}
	answer, err := (&Service{Cluster: c}).Serve(t.Context(), call)
	require.NoError(t, err)
	assert.Equal(t, []string{"/block/a"}, c.public)
	for i, private := range []bool{false, true} {
		assert.EqualValues(t, messages.RestoreVerdict_RESTORE_DONE, answer.Result.Verdicts[i], "no lock was dropped")
		assert.Equal(t, private, guard.Private.On(answer.Result, i))
	}
}
