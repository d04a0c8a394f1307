package s3

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/versity/versitygw/backend"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3err"
	"github.com/versity/versitygw/s3response"

	"tiercel/cluster/model"
	"tiercel/messages"
)

const bucketsDir = model.RecordsDir + "buckets/"

// need returns an error if a bucket does not exist. A directory created outside S3 counts as a bucket.
func (c *caller) need(ctx context.Context, bucket string) error {
	_, err := c.record(ctx, bucket)
	return err
}

// empty reports whether a bucket has no file, old version or delete marker.
func (c *caller) empty(ctx context.Context, bucket string) (bool, error) {
	page, err := c.entries(ctx, &messages.List{Prefix: "/" + bucket + "/", Of: messages.List_VERSIONS, Limit: 1})
	return err == nil && len(page.Files) == 0, err
}

// bucket begins a request that reads a bucket.
func (f *files) bucket(ctx context.Context, bucket string) (*caller, error) {
	c, err := f.caller(ctx, model.RoleReadOnly)
	if err == nil {
		err = c.need(ctx, bucket)
	}
	return c, err
}

// ListBuckets lists the buckets that were made, and the directories of the tenant with valid bucket names.
func (f *files) ListBuckets(
	ctx context.Context, in s3response.ListBucketsInput,
) (out s3response.ListAllMyBucketsResult, err error) {
	c, err := f.caller(ctx, model.RoleReadOnly)
	if err != nil {
		return out, f.failure(err)
	}
	created := make(map[string]time.Time)
	for _, root := range []string{"/", bucketsDir} {
		for after := ""; ; {
			page, err := c.entries(ctx, &messages.List{Prefix: root, Delimiter: "/", After: after})
			if err != nil {
				return out, f.failure(err)
			}
			for _, dir := range page.Prefixes {
				created[strings.Trim(dir, "/")] = createdAt(nil)
			}
			for _, file := range page.Files {
				if name, marked := strings.CutPrefix(file.Path, bucketsDir); marked {
					created[name] = createdAt(file.Row)
				}
			}
			if after = page.Next; after == "" {
				break
			}
		}
	}
	names := make([]string, 0, len(created))
	for name := range created {
		if utils.IsValidBucketName(name) && strings.HasPrefix(name, in.Prefix) && name > in.ContinuationToken {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	if most := int(in.MaxBuckets); most > 0 && len(names) > most {
		names = names[:most]
		out.ContinuationToken = names[most-1]
	}
	for _, name := range names {
		out.Buckets.Bucket = append(out.Buckets.Bucket, s3response.ListAllMyBucketsEntry{
			Name: name, CreationDate: created[name], BucketRegion: Region,
		})
	}
	out.Owner, out.Prefix = s3response.CanonicalUser{ID: c.tenant, DisplayName: c.tenant}, in.Prefix
	return out, nil
}

// HeadBucket says whether a bucket is there.
func (f *files) HeadBucket(ctx context.Context, in *s3.HeadBucketInput) (*s3.HeadBucketOutput, error) {
	if _, err := f.bucket(ctx, *in.Bucket); err != nil {
		return nil, f.failure(err)
	}
	return &s3.HeadBucketOutput{BucketRegion: new(Region)}, nil
}

// CreateBucket makes a bucket; a directory that is there already becomes one with its files.
func (f *files) CreateBucket(ctx context.Context, in *s3.CreateBucketInput, _ []byte) error {
	c, err := f.caller(ctx, model.RoleReadWrite)
	if err != nil {
		return f.failure(err)
	}
	if in.ObjectLockEnabledForBucket != nil && *in.ObjectLockEnabledForBucket {
		return notImplemented("objects cannot be locked here")
	}
	var tags map[string]string
	if in.CreateBucketConfiguration != nil {
		if tags, err = backend.ParseCreateBucketTags(in.CreateBucketConfiguration.Tags); err != nil {
			return err
		}
	}
	_, err = c.put(ctx, &model.PutRequest{
		Tenant: c.tenant, Path: bucketsDir + *in.Bucket, MustNotExist: true, Meta: tagged(nil, tags),
		Body: strings.NewReader(""),
	})
	if model.CodeOf(err) == model.CodePreconditionFailed {
		return s3err.GetBucketErr(s3err.ErrBucketAlreadyOwnedByYou, *in.Bucket)
	}
	return f.failure(err)
}

// DeleteBucket removes an empty bucket.
func (f *files) DeleteBucket(ctx context.Context, bucket string) error {
	c, err := f.caller(ctx, model.RoleReadWrite)
	if err != nil {
		return f.failure(err)
	}
	empty, err := c.empty(ctx, bucket)
	if err != nil {
		return f.failure(err)
	}
	if !empty {
		if rules, err := c.rules(ctx, bucket); err == nil && len(rules) > 0 {
			return s3err.GetBucketErr(s3err.ErrVersionedBucketNotEmpty, bucket)
		}
		return s3err.GetBucketErr(s3err.ErrBucketNotEmpty, bucket)
	}
	if err := c.abortAll(ctx, bucket); err != nil {
		return f.failure(err)
	}
	if err := c.endVersioning(ctx, bucket); err != nil {
		return f.failure(err)
	}
	if err := c.replaceLifecycle(ctx, bucket, nil); err != nil {
		return f.failure(err)
	}
	defer f.records.drop(bucketID{c.tenant, bucket})
	if _, err = f.Store.Delete(ctx, c.tenant, bucketsDir+bucket, nil); isNotFound(err) {
		return s3err.GetBucketErr(s3err.ErrNoSuchBucket, bucket)
	}
	return f.failure(err)
}

// The library calls some of the following methods before a request; clients call them to inspect a bucket.

// GetObjectLockConfiguration says that there is none.
func (f *files) GetObjectLockConfiguration(_ context.Context, bucket string) ([]byte, error) {
	return nil, s3err.GetBucketErr(s3err.ErrObjectLockConfigurationNotFound, bucket)
}

// GetBucketTagging returns the tags of a bucket.
func (f *files) GetBucketTagging(ctx context.Context, bucket string) (map[string]string, error) {
	tags, err := f.bucketSetting(ctx, bucket, metaTags, s3err.ErrBucketTaggingNotFound)
	if err != nil {
		return nil, err
	}
	return backend.ParseObjectTags(tags)
}

// PutBucketTagging replaces the tags of a bucket.
func (f *files) PutBucketTagging(ctx context.Context, bucket string, tags map[string]string) error {
	return f.setBucketSetting(ctx, bucket, metaTags, tagged(nil, tags)[metaTags])
}

// DeleteBucketTagging removes the tags of a bucket.
func (f *files) DeleteBucketTagging(ctx context.Context, bucket string) error {
	return f.PutBucketTagging(ctx, bucket, nil)
}

// GetBucketWebsite says that there is none.
func (f *files) GetBucketWebsite(_ context.Context, bucket string) ([]byte, error) {
	return nil, s3err.GetBucketErr(s3err.ErrNoSuchWebsiteConfiguration, bucket)
}
