package drill

import (
	"bytes"
	"cmp"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/tools/procs"
)

func TestS3_EveryKindOfWriteGetsAndShowsItsClassWithoutALicence(t *testing.T) {
	c := s3Client(s3Of(startCluster(t, procs.Options{Nodes: 1, License: procs.Unlicensed}).Nodes[0]))
	for bucket, byPath := range map[string]types.StorageClass{"audit": "STANDARD_IA", "cache": "REDUCED_REDUNDANCY"} {
		_, err := c.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: &bucket})
		require.NoError(t, err)
		for _, named := range []types.StorageClass{"", byPath, "STANDARD"} {
			want := cmp.Or(named, byPath)
			putAndCopyAs(t, c, bucket, named)
			assert.Equal(t, want, uploadAs(t, c, bucket, named))
			list, err := c.ListObjectsV2(t.Context(), &s3.ListObjectsV2Input{Bucket: &bucket})
			require.NoError(t, err)
			require.Len(t, list.Contents, 5)
			for _, o := range list.Contents {
				assert.EqualValues(t, want, o.StorageClass, "%s/%s, written as %q", bucket, *o.Key, named)
			}
		}
	}
}

// putAndCopyAs writes four objects with a class: a small one, a large one, a copy, and a copy onto itself.
func putAndCopyAs(t *testing.T, c *s3.Client, bucket string, class types.StorageClass) {
	put := func(key string, size int, class types.StorageClass) {
		_, err := c.PutObject(t.Context(), &s3.PutObjectInput{
			Bucket: &bucket, Key: &key, Body: bytes.NewReader(random(size)), StorageClass: class,
		})
		require.NoError(t, err)
	}
	put("small", 10, class)
	put("large", 9<<20, class)
	put("source", 9<<20, "")
	for _, key := range []string{"copy", "source"} {
		_, err := c.CopyObject(t.Context(), &s3.CopyObjectInput{
			Bucket: &bucket, Key: &key, CopySource: new(bucket + "/source"), StorageClass: class,
			MetadataDirective: types.MetadataDirectiveReplace,
		})
		require.NoError(t, err)
	}
}

// uploadAs completes a multipart upload with a class, and returns the class that the upload showed.
func uploadAs(t *testing.T, c *s3.Client, bucket string, class types.StorageClass) types.StorageClass {
	ctx, key, number := t.Context(), new("parts"), new(int32(1))
	u, err := c.CreateMultipartUpload(ctx,
		&s3.CreateMultipartUploadInput{Bucket: &bucket, Key: key, StorageClass: class})
	require.NoError(t, err)
	part, err := c.UploadPart(ctx, &s3.UploadPartInput{
		Bucket: &bucket, Key: key, UploadId: u.UploadId, PartNumber: number, Body: bytes.NewReader(random(10)),
	})
	require.NoError(t, err)
	listed, err := c.ListParts(ctx, &s3.ListPartsInput{Bucket: &bucket, Key: key, UploadId: u.UploadId})
	require.NoError(t, err)
	all := &types.CompletedMultipartUpload{Parts: []types.CompletedPart{{PartNumber: number, ETag: part.ETag}}}
	_, err = c.CompleteMultipartUpload(ctx,
		&s3.CompleteMultipartUploadInput{Bucket: &bucket, Key: key, UploadId: u.UploadId, MultipartUpload: all})
	require.NoError(t, err)
	return listed.StorageClass
}
