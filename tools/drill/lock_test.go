package drill

import (
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/httpapi/api"
)

func TestObjectLock(t *testing.T) {
	c, addresses := s3Cluster(t, 1)
	b, ctx := &versionedBucket{t, c, s3Client(addresses[0]), new("vault")}, t.Context()
	_, err := b.s3.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: b.name, ObjectLockEnabledForBucket: new(true)})
	require.NoError(t, err)
	rejected := func(args ...string) string {
		out, err := runOn(c.Nodes[0], args...)
		require.Error(t, err, "%s", out)
		return out
	}
	assert.Contains(t, b.cli("lock", "enable", "/vault", "--mode", "governance", "--for", "30d"), "governance for 30d")
	first := *b.put("k", "first")
	b.cli("mv", "/vault/k", "/vault/moved")
	b.cli("lock", "hold", "/vault/moved")
	head, err := c.Nodes[0].Client().Head(c.Nodes[0].URL() + "/files/vault/moved")
	require.NoError(t, err)
	require.NoError(t, head.Body.Close())
	assert.Equal(t, "governance on",
		head.Header.Get("X-Storage-Retention-Mode")+" "+head.Header.Get("X-Storage-Legal-Hold"))
	assert.Regexp(t, `/vault/moved +\(governance until .*\) +\(legal hold\)`, b.cli("versioning", "ls", "/vault"))

	assert.Contains(t, rejected("versioning", "suspend", "/vault"), "has object lock")
	assert.Contains(t, rejected("versioning", "rm", "/vault/k", first), "locked in governance mode until")
	b.cli("lock", "retain", "/vault/k", "--version", first, "--mode", "governance", "--until", "60d")
	rejected("lock", "retain", "/vault/k", "--version", first, "--mode", "none")

	// Each way to copy gives the new version the lock that it names: onto itself, from an old version, to another key.
	until := time.Now().Add(time.Hour).Truncate(time.Second)
	for _, to := range [][3]string{{"moved", "moved", "REPLACE"}, {"k", "k?versionId=" + first}, {"copy", "moved"}} {
		_, err := b.s3.CopyObject(ctx, &s3.CopyObjectInput{
			Bucket: b.name, Key: &to[0], CopySource: new("vault/" + to[1]),
			MetadataDirective: types.MetadataDirective(to[2]),
			ObjectLockMode:    types.ObjectLockModeCompliance, ObjectLockRetainUntilDate: &until,
		})
		require.NoError(t, err)
		var page api.VersionListing
		require.NoError(t, c.Get(c.Nodes[0], "/versions?path=/vault/"+to[0], &page))
		assert.Equal(t, api.RetentionCompliance, page.Versions[0].RetentionMode, to)
		assert.True(t, until.Equal(page.Versions[0].RetainUntil.Time()), to)
		assert.False(t, page.Versions[0].LegalHold, to)
	}
	b.cli("versioning", "rm", "/vault/k", first, "--bypass-governance")
}
