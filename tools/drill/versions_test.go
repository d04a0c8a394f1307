package drill

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/httpapi/api"
	"tiercel/tools/procs"
)

// oldVersion stores the example file twice, with versioning.
func (w *contract) oldVersion() []string {
	w.must("PUT", "/versioning", `{"prefix":"/models/","state":"enabled"}`)
	var receipt api.Receipt
	require.NoError(w.t, json.Unmarshal(w.must("PUT", exampleFile, "old"), &receipt))
	return append(w.file(), "134", fmt.Sprint(receipt.Version))
}

// versionedBucket is a bucket with versioning, used through S3, the HTTP API and the command line.
type versionedBucket struct {
	t       *testing.T
	cluster *procs.Cluster
	s3      *s3.Client
	name    *string
}

func TestVersions(t *testing.T) {
	c, addresses := s3Cluster(t, 1)
	for name, test := range map[string]func(*versionedBucket){
		"as-s3-clients-know-them":        (*versionedBucket).asS3,
		"an-upload-ends-once":            (*versionedBucket).uploadEnds,
		"a-directory-is-one-moment":      (*versionedBucket).oneMoment,
		"versions-and-uploads-do-expire": (*versionedBucket).expiry,
		"lifecycle-rules-are-shared":     (*versionedBucket).lifecycle,
	} {
		t.Run(name, func(t *testing.T) {
			b := &versionedBucket{t, c, s3Client(addresses[0]), &name}
			_, err := b.s3.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: b.name})
			require.NoError(t, err)
			test(b)
		})
	}
}

func (b *versionedBucket) put(key, content string) *string {
	out, err := b.s3.PutObject(b.t.Context(), &s3.PutObjectInput{
		Bucket: b.name, Key: &key, Body: strings.NewReader(content),
	})
	require.NoError(b.t, err)
	return out.VersionId
}

// get returns the content of a version, or the text of the error.
func (b *versionedBucket) get(key string, version *string) string {
	out, err := b.s3.GetObject(b.t.Context(), &s3.GetObjectInput{Bucket: b.name, Key: &key, VersionId: version})
	if err != nil {
		return err.Error()
	}
	defer out.Body.Close()
	content, err := io.ReadAll(out.Body)
	require.NoError(b.t, err)
	return string(content)
}

func (b *versionedBucket) remove(key string, version *string) *s3.DeleteObjectOutput {
	out, err := b.s3.DeleteObject(b.t.Context(), &s3.DeleteObjectInput{Bucket: b.name, Key: &key, VersionId: version})
	require.NoError(b.t, err)
	return out
}

// ids lists the ids of all versions and delete markers, one on each page.
func (b *versionedBucket) ids() (ids []string) {
	pages := s3.NewListObjectVersionsPaginator(b.s3, &s3.ListObjectVersionsInput{Bucket: b.name, MaxKeys: aws.Int32(1)})
	for pages.HasMorePages() {
		page, err := pages.NextPage(b.t.Context())
		require.NoError(b.t, err)
		for _, v := range page.Versions {
			ids = append(ids, *v.VersionId)
		}
		for _, v := range page.DeleteMarkers {
			ids = append(ids, *v.VersionId)
		}
	}
	return ids
}

func (b *versionedBucket) cli(args ...string) string {
	return tiercel(b.t, b.cluster.Nodes[0], args...)
}

func (b *versionedBucket) asS3() {
	t, ctx := b.t, b.t.Context()
	assert.Nil(t, b.put("k", "before"))
	_, err := b.s3.PutBucketVersioning(ctx, &s3.PutBucketVersioningInput{
		Bucket:                  b.name,
		VersioningConfiguration: &types.VersioningConfiguration{Status: types.BucketVersioningStatusEnabled},
	})
	require.NoError(t, err)
	large := string(random(41 << 20)) // has a manifest
	first, second := b.put("k", large), b.put("k", "second")
	_, err = b.s3.PutObjectTagging(ctx, &s3.PutObjectTaggingInput{
		Bucket: b.name, Key: new("k"), VersionId: first,
		Tagging: &types.Tagging{TagSet: []types.Tag{{Key: new("a"), Value: new("b")}}},
	})
	require.NoError(t, err)
	marker := b.remove("k", nil).VersionId
	assert.Equal(t, []string{*marker, *second, *first, "null"}, b.ids())
	assert.Contains(t, b.get("k", nil), "NoSuchKey")
	assert.Contains(t, b.get("k", marker), "MethodNotAllowed")
	assert.Contains(t, b.get("k", new("99999999")), "NoSuchVersion")
	assert.Equal(t, "before", b.get("k", new("null")))
	assert.True(t, large == b.get("k", first))
	_, err = b.s3.DeleteBucket(ctx, &s3.DeleteBucketInput{Bucket: b.name})
	assert.ErrorContains(t, err, "BucketNotEmpty")

	assert.True(t, *b.remove("k", marker).DeleteMarker)
	assert.Equal(t, "second", b.get("k", nil))
	_, err = b.s3.CopyObject(ctx, &s3.CopyObjectInput{
		Bucket: b.name, Key: new("k"), CopySource: new(*b.name + "/k?versionId=" + *first),
	})
	require.NoError(t, err)
	b.remove("k", first)
	assert.True(t, large == b.get("k", nil), "the restored version outlives its source")
	tags, err := b.s3.GetObjectTagging(ctx, &s3.GetObjectTaggingInput{Bucket: b.name, Key: new("k")})
	require.NoError(t, err)
	assert.Len(t, tags.TagSet, 1)

	for _, id := range b.ids() {
		b.remove("k", &id)
	}
	_, err = b.s3.DeleteBucket(ctx, &s3.DeleteBucketInput{Bucket: b.name})
	require.NoError(t, err)
	assert.NotContains(t, b.cli("versioning"), *b.name)
}

func (b *versionedBucket) oneMoment() {
	t, dir := b.t, "/"+*b.name
	b.cli("versioning", "enable", dir)
	first := b.put("a", "a1")
	b.put("b", "b1")
	b.put("c", "c1")
	list := func(cursor string) (page api.VersionListing) {
		require.NoError(t,
			b.cluster.Get(b.cluster.Nodes[0], "/versions?at=now&limit=2&prefix="+dir+"/&cursor="+cursor, &page))
		return page
	}
	begun := list("")
	b.put("a", "a2")
	b.remove("c", nil)
	b.put("d", "d2")
	rest := list(begun.NextCursor).Versions
	require.Len(t, rest, 1)
	assert.Equal(t, dir+"/c", rest[0].Path, "all pages show one moment")

	fetch := func(flags ...string) (contents []string) {
		local := t.TempDir()
		b.cli(append([]string{"get", dir, local}, flags...)...)
		names, _ := filepath.Glob(local + "/*")
		for _, name := range names {
			content, _ := os.ReadFile(name)
			contents = append(contents, string(content))
		}
		return contents
	}
	at := string(*begun.At)
	assert.Equal(t, []string{"a1", "b1", "c1"}, fetch("--at", at))
	assert.Equal(t, "a1", b.cli("get", dir+"/a", "-", "--version", *first))
	assert.Equal(t, "c1", b.cli("get", dir+"/c", "-", "--at", at))
	assert.Contains(t, b.cli("rollback", dir, "--at", at, "--dry-run"), "3 files would change")
	assert.Equal(t, []string{"a2", "b1", "d2"}, fetch("--at", "now"))
	b.cli("rollback", dir, "--at", at)
	assert.Contains(t, b.cli("rollback", dir, "--at", at, "--dry-run"), "no file would change")
	b.cli("versioning", "rm", dir+"/a", *first)
	assert.Equal(t, []string{"a1", "b1", "c1"}, fetch())
	assert.Regexp(t, `(?s)current.*deleted.*old`, b.cli("versioning", "ls", dir+"/c"))
}

func (b *versionedBucket) uploadEnds() {
	t, ctx, key := b.t, b.t.Context(), new("k")
	begin := func() *string {
		upload, err := b.s3.CreateMultipartUpload(ctx, &s3.CreateMultipartUploadInput{Bucket: b.name, Key: key})
		require.NoError(t, err)
		return upload.UploadId
	}
	complete := func(id, etag *string) error {
		parts := &types.CompletedMultipartUpload{Parts: []types.CompletedPart{{PartNumber: aws.Int32(1), ETag: etag}}}
		_, err := b.s3.CompleteMultipartUpload(ctx, &s3.CompleteMultipartUploadInput{
			Bucket: b.name, Key: key, UploadId: id, MultipartUpload: parts,
		})
		return err
	}
	id := begin()
	part, err := b.s3.UploadPart(ctx, &s3.UploadPartInput{
		Bucket: b.name, Key: key, UploadId: id, PartNumber: aws.Int32(1), Body: strings.NewReader("x"),
	})
	require.NoError(t, err)
	require.NoError(t, complete(id, part.ETag))
	assert.NoError(t, complete(id, part.ETag), "the same again")
	assert.ErrorContains(t, complete(id, new(strings.Repeat("0", 32))), "NoSuchUpload", "other parts")
	b.put("k", "plain")
	assert.Error(t, complete(new(""), part.ETag))

	b.remove("k", nil)
	begin()
	_, err = b.s3.DeleteBucket(ctx, &s3.DeleteBucketInput{Bucket: b.name})
	require.NoError(t, err)
	_, err = b.s3.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: b.name})
	require.NoError(t, err)
	left, err := b.s3.ListMultipartUploads(ctx, &s3.ListMultipartUploadsInput{Bucket: b.name})
	require.NoError(t, err)
	assert.Empty(t, left.Uploads, "they end with their bucket")
}

func (b *versionedBucket) expiry() {
	t := b.t
	defer b.cli("config", "set", "uploads.expire_after_seconds=604800")
	b.cli("versioning", "enable", "/"+*b.name, "--keep", "1s")
	b.put("k", "old")
	current := b.put("k", "new")
	upload, err := b.s3.CreateMultipartUpload(t.Context(),
		&s3.CreateMultipartUploadInput{Bucket: b.name, Key: new("u")})
	require.NoError(t, err)
	_, err = b.s3.UploadPart(t.Context(), &s3.UploadPartInput{
		Bucket: b.name, Key: new("u"), UploadId: upload.UploadId, PartNumber: aws.Int32(1),
		Body: strings.NewReader("part"),
	})
	require.NoError(t, err)
	b.cli("config", "set", "uploads.expire_after_seconds=1")
	require.True(t, procs.Until(procs.Timeout, func() bool {
		_, err := b.s3.ListParts(t.Context(), &s3.ListPartsInput{
			Bucket: b.name, Key: new("u"), UploadId: upload.UploadId,
		})
		return err != nil && strings.Contains(err.Error(), "NoSuchUpload") && len(b.ids()) == 1
	}))
	assert.Equal(t, []string{*current}, b.ids())
}

// lifecycle uses one rule through the command line and S3.
func (b *versionedBucket) lifecycle() {
	t, ctx, dir := b.t, b.t.Context(), "/"+*b.name
	b.put("old/k", "12345")
	b.put("other", "stays")
	assert.Regexp(t, `covered +1 file, 5 B`, b.cli("lifecycle", "set", dir+"/old", "--expire-after", "1s", "--dry-run"))
	b.cli("lifecycle", "set", dir+"/old", "--expire-after", "1s", "--evict")
	read, err := b.s3.GetBucketLifecycleConfiguration(ctx, &s3.GetBucketLifecycleConfigurationInput{Bucket: b.name})
	require.NoError(t, err)
	_, err = b.s3.PutBucketLifecycleConfiguration(ctx, &s3.PutBucketLifecycleConfigurationInput{
		Bucket: b.name, LifecycleConfiguration: &types.BucketLifecycleConfiguration{Rules: read.Rules},
	})
	require.NoError(t, err)
	assert.Contains(t, b.cli("lifecycle", "ls", dir), "expire after 1s, evict")
	require.True(t, procs.Until(procs.Timeout, func() bool {
		return strings.Contains(b.get("old/k", nil), "NoSuchKey")
	}))
	assert.Equal(t, "stays", b.get("other", nil))
	b.remove("other", nil)
	_, err = b.s3.DeleteBucket(ctx, &s3.DeleteBucketInput{Bucket: b.name})
	require.NoError(t, err)
	assert.Contains(t, b.cli("lifecycle", "ls", dir), "no lifecycle rules")
}
