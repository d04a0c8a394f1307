package drill

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/httpapi/api"
	"tiercel/tools/procs"
)

// s3Cluster is a cluster whose nodes answer S3 requests at these addresses.
func s3Cluster(t *testing.T, nodes int) (c *procs.Cluster, addresses []s3Endpoint) {
	t.Helper()
	c = startCluster(t, procs.Options{Nodes: nodes, Args: []string{"--heartbeat-interval", "500ms"}})
	for _, n := range c.Nodes {
		addresses = append(addresses, s3Of(n))
	}
	return c, addresses
}

// s3Client asks one node, and again for a while when it gets an error that may pass.
func s3Client(e s3Endpoint) *s3.Client {
	return s3.New(s3.Options{
		BaseEndpoint: new(e.url()), Region: "us-east-1", UsePathStyle: true, HTTPClient: e.Anonymous(),
		Credentials: credentials.NewStaticCredentialsProvider(e.AccessKey, e.SecretKey, ""),
		Retryer: retry.NewStandard(func(o *retry.StandardOptions) {
			o.MaxAttempts, o.MaxBackoff, o.RateLimiter = 100, time.Second, noLimit{}
		}),
	})
}

type noLimit struct{}

func (noLimit) GetToken(context.Context, uint) (func() error, error) {
	return func() error { return nil }, nil
}
func (noLimit) AddTokens(uint) error { return nil }

// random returns bytes that are like no others.
func random(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b) // never fails (crypto/rand)
	return b
}

func read(t *testing.T, c *s3.Client, bucket, key string) []byte {
	t.Helper()
	got, err := c.GetObject(t.Context(), &s3.GetObjectInput{Bucket: &bucket, Key: &key})
	require.NoError(t, err, key)
	body, err := io.ReadAll(got.Body)
	require.NoError(t, err, key)
	require.NoError(t, got.Body.Close())
	return body
}

// Parts are sent to all nodes in turn while one of them, the master among them, is killed. What was acknowledged is
// there when the upload is completed, through any node.
func TestS3_AnUploadInPartsSurvivesTheDeathOfNodes(t *testing.T) {
	c, addresses := s3Cluster(t, 3)
	clients := []*s3.Client{s3Client(addresses[0]), s3Client(addresses[1]), s3Client(addresses[2])}
	ctx, bucket, key := t.Context(), "models", "a/large.bin"
	_, err := clients[0].CreateBucket(ctx, &s3.CreateBucketInput{Bucket: &bucket})
	require.NoError(t, err)
	upload, err := clients[0].CreateMultipartUpload(ctx, &s3.CreateMultipartUploadInput{
		Bucket: &bucket, Key: &key, Metadata: map[string]string{"origin": "drill"},
	})
	require.NoError(t, err)
	var whole []byte
	var parts []types.CompletedPart
	down := -1
	for n := range int32(9) {
		if n%3 == 1 { // the one that was down comes back, and another one goes
			if down >= 0 {
				require.NoError(t, c.Nodes[down].Start())
				require.NoError(t, c.WaitFormed(procs.Timeout))
			}
			master, err := c.Master(ctx)
			require.NoError(t, err)
			down = slices.Index(c.Nodes, master)
			master.Kill()
		}
		body := random(5<<20 + int(n))
		client := clients[(down+1+int(n)%2+len(clients))%len(clients)]
		part, err := client.UploadPart(ctx, &s3.UploadPartInput{
			Bucket: &bucket, Key: &key, UploadId: upload.UploadId, PartNumber: aws.Int32(n + 1),
			Body: bytes.NewReader(body),
		})
		require.NoError(t, err, "part %d", n+1)
		whole, parts =
			append(whole, body...), append(parts, types.CompletedPart{PartNumber: aws.Int32(n + 1), ETag: part.ETag})
	}
	via := clients[(down+1)%len(clients)]
	complete := &s3.CompleteMultipartUploadInput{
		Bucket: &bucket, Key: &key, UploadId: upload.UploadId,
		MultipartUpload: &types.CompletedMultipartUpload{Parts: parts},
	}
	done, err := via.CompleteMultipartUpload(ctx, complete)
	require.NoError(t, err)
	again, err := via.CompleteMultipartUpload(ctx, complete)
	require.NoError(t, err, "the answer to the first may have been lost")
	assert.Equal(t, done.ETag, again.ETag)
	require.NoError(t, c.Nodes[down].Start())
	require.NoError(t, c.WaitFormed(procs.Timeout))
	for _, client := range clients {
		require.True(t, bytes.Equal(whole, read(t, client, bucket, key)))
	}
	head, err := via.HeadObject(ctx, &s3.HeadObjectInput{Bucket: &bucket, Key: &key})
	require.NoError(t, err)
	assert.Equal(t, "drill", head.Metadata["origin"])
	left, err := via.ListMultipartUploads(ctx, &s3.ListMultipartUploadsInput{Bucket: &bucket})
	require.NoError(t, err)
	assert.Empty(t, left.Uploads)

	// The same file by the HTTP API, which shows nothing of what S3 keeps with it.
	resp, err := c.Nodes[0].Client().Get(c.Nodes[0].URL() + "/files/models/a/large.bin")
	require.NoError(t, err)
	body, err := io.ReadAll(resp.Body)
	require.NoError(t, errors.Join(err, resp.Body.Close()))
	require.True(t, bytes.Equal(whole, body))
	for name := range resp.Header {
		assert.NotContains(t, name, "/")
	}
}

func TestS3_ObjectsAsClientsKnowThem(t *testing.T) {
	_, addresses := s3Cluster(t, 1)
	c, ctx, bucket := s3Client(addresses[0]), t.Context(), "data-1"
	code := func(err error) string {
		var e smithy.APIError
		if errors.As(err, &e) {
			return e.ErrorCode()
		}
		return fmt.Sprint(err)
	}
	put := func(key, body string, change ...func(*s3.PutObjectInput)) error {
		in := &s3.PutObjectInput{Bucket: &bucket, Key: &key, Body: strings.NewReader(body)}
		for _, f := range change {
			f(in)
		}
		_, err := c.PutObject(ctx, in)
		return err
	}
	assert.Equal(t, "NoSuchBucket", code(put("a", "x")))
	_, err := c.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: &bucket})
	require.NoError(t, err)
	_, err = c.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: &bucket})
	assert.Equal(t, "BucketAlreadyOwnedByYou", code(err))

	require.NoError(t, put("a", "one"))
	assert.Equal(t, "PreconditionFailed",
		code(put("a", "two", func(in *s3.PutObjectInput) { in.IfNoneMatch = aws.String("*") })))
	assert.Equal(t, "PreconditionFailed",
		code(put("a", "two", func(in *s3.PutObjectInput) { in.IfMatch = aws.String(`"0"`) })))
	head, err := c.HeadObject(ctx, &s3.HeadObjectInput{Bucket: &bucket, Key: aws.String("a")})
	require.NoError(t, err)
	assert.Equal(t, `"f97c5d29941bfb1b2fdab0874906ab82"`, *head.ETag, "the MD5 of one")
	require.NoError(t, put("a", "two", func(in *s3.PutObjectInput) { in.IfMatch = head.ETag }))
	assert.Equal(t, "InvalidArgument", code(put("a/./b", "x")), "never changed silently")
	assert.Equal(t, "BadDigest", code(put("a", "three", func(in *s3.PutObjectInput) {
		in.ChecksumSHA256 = aws.String("ypeBEsobvcr6wjGzmiPcTaeG7/gUfE5yuYB3ha/uSLs=")
	})))
	assert.Equal(t, "two", string(read(t, c, bucket, "a")))

	// Every page size loses no key and tells none twice, with directories and their markers.
	want := []string{"a", "b/", "b/1", "b/2", "c/d/e", "c/d/f", "c-", "z"}
	for _, key := range want[1:] {
		require.NoError(t, put(key, ""))
	}
	slices.Sort(want)
	listInPagesOfEverySize(t, c, bucket, want)
	after, err := c.ListObjectsV2(ctx, &s3.ListObjectsV2Input{
		Bucket: &bucket, Delimiter: aws.String("/"), StartAfter: aws.String("b/1"),
	})
	require.NoError(t, err)
	require.Len(t, after.CommonPrefixes, 2, "b/2 comes behind b/1")

	// Other attributes, and the content stays where it is.
	_, err = c.CopyObject(ctx, &s3.CopyObjectInput{
		Bucket: &bucket, Key: aws.String("a"), CopySource: aws.String(bucket + "/a"),
		MetadataDirective: types.MetadataDirectiveReplace, Metadata: map[string]string{"k": "v"},
		CacheControl: aws.String("no-cache"),
	})
	require.NoError(t, err)
	_, err = c.PutObjectTagging(ctx, &s3.PutObjectTaggingInput{
		Bucket: &bucket, Key: aws.String("a"),
		Tagging: &types.Tagging{TagSet: []types.Tag{{Key: aws.String("t"), Value: aws.String("a=b")}}},
	})
	require.NoError(t, err)
	got, err := c.GetObject(ctx, &s3.GetObjectInput{
		Bucket: &bucket, Key: aws.String("a"), Range: aws.String("bytes=1-"),
	})
	require.NoError(t, err)
	body, err := io.ReadAll(got.Body)
	require.NoError(t, err)
	assert.Equal(t, []string{"wo", "v", "no-cache"}, []string{string(body), got.Metadata["k"], *got.CacheControl})
	tags, err := c.GetObjectTagging(ctx, &s3.GetObjectTaggingInput{Bucket: &bucket, Key: aws.String("a")})
	require.NoError(t, err)
	assert.Equal(t, "a=b", *tags.TagSet[0].Value)

	_, err = c.DeleteBucket(ctx, &s3.DeleteBucketInput{Bucket: &bucket})
	assert.Equal(t, "BucketNotEmpty", code(err))
	remove := &types.Delete{}
	for _, key := range append(want, "never-there") {
		remove.Objects = append(remove.Objects, types.ObjectIdentifier{Key: &key})
	}
	gone, err := c.DeleteObjects(ctx, &s3.DeleteObjectsInput{Bucket: &bucket, Delete: remove})
	require.NoError(t, err)
	assert.Len(t, gone.Deleted, len(want)+1)
	_, err = c.DeleteBucket(ctx, &s3.DeleteBucketInput{Bucket: &bucket})
	require.NoError(t, err)
	_, err = c.HeadBucket(ctx, &s3.HeadBucketInput{Bucket: &bucket})
	assert.Equal(t, "NotFound", code(err))
}

// A part that is still on its way when its upload is aborted would take space that no S3 request shows.
func TestS3_NoPartIsStoredOnceItsUploadHasEnded(t *testing.T) {
	nodes, addresses := s3Cluster(t, 1)
	c, ctx, bucket, key := s3Client(addresses[0]), t.Context(), "models", "late"
	_, err := c.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: &bucket})
	require.NoError(t, err)
	upload, err := c.CreateMultipartUpload(ctx, &s3.CreateMultipartUploadInput{Bucket: &bucket, Key: &key})
	require.NoError(t, err)
	signed, err := s3.NewPresignClient(c).PresignUploadPart(ctx, &s3.UploadPartInput{
		Bucket: &bucket, Key: &key, UploadId: upload.UploadId, PartNumber: aws.Int32(1),
	})
	require.NoError(t, err)
	from, to := io.Pipe()
	request, err := http.NewRequestWithContext(ctx, http.MethodPut, signed.URL, from)
	require.NoError(t, err)
	request.ContentLength = 32 << 20
	status := make(chan string, 1)
	go func() {
		response, err := addresses[0].Anonymous().Do(request)
		if err != nil {
			status <- err.Error()
			return
		}
		_ = response.Body.Close() // its status is all that counts
		status <- response.Status
	}()
	half := random(16 << 20) // more than the connection holds: the node has found the upload, and reads the part
	_, err = to.Write(half)
	require.NoError(t, err)
	_, err = c.AbortMultipartUpload(ctx, &s3.AbortMultipartUploadInput{
		Bucket: &bucket, Key: &key, UploadId: upload.UploadId,
	})
	require.NoError(t, err)
	_, err = to.Write(half)
	require.NoError(t, err)
	assert.Equal(t, "404 Not Found", <-status)
	var usage api.QuotaList
	require.NoError(t, nodes.Do(nodes.Nodes[0], "GET", "/quotas?tenant=default", nil, "", &usage))
	assert.Zero(t, usage.Quotas[0].UsedBytes, "nothing is left")
}

func listInPagesOfEverySize(t *testing.T, c *s3.Client, bucket string, want []string) {
	ctx := t.Context()
	for size := int32(1); size < 10; size++ {
		var got []string
		for pages := s3.NewListObjectsV2Paginator(c,
			&s3.ListObjectsV2Input{Bucket: &bucket, MaxKeys: &size}); pages.HasMorePages(); {
			page, err := pages.NextPage(ctx)
			require.NoError(t, err)
			for _, o := range page.Contents {
				got = append(got, *o.Key)
			}
		}
		slices.Sort(got)
		assert.Equal(t, want, got, "pages of %d", size)
		var groups []string
		for marker := (*string)(nil); ; {
			page, err := c.ListObjects(ctx, &s3.ListObjectsInput{
				Bucket: &bucket, MaxKeys: &size, Delimiter: aws.String("/"), Marker: marker,
			})
			require.NoError(t, err)
			for _, o := range page.Contents {
				groups = append(groups, *o.Key)
			}
			for _, p := range page.CommonPrefixes {
				groups = append(groups, *p.Prefix)
			}
			if marker = page.NextMarker; !*page.IsTruncated {
				break
			}
		}
		slices.Sort(groups)
		assert.Equal(t, []string{"a", "b/", "c-", "c/", "z"}, groups, "pages of %d", size)
		var inside []string
		for marker := (*string)(nil); len(inside) <= 3; {
			page, err := c.ListObjects(ctx, &s3.ListObjectsInput{
				Bucket: &bucket, MaxKeys: &size, Prefix: aws.String("b/"), Delimiter: aws.String("/"), Marker: marker,
			})
			require.NoError(t, err)
			for _, o := range page.Contents {
				inside = append(inside, *o.Key)
			}
			if marker = page.NextMarker; !*page.IsTruncated {
				break
			}
		}
		assert.Equal(t, []string{"b/", "b/1", "b/2"}, inside,
			"pages of %d that continue after the directory's key", size)
	}
}
