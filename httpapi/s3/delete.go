package s3

import (
	"context"
	"encoding/xml"
	"errors"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/versity/versitygw/backend"
	"github.com/versity/versitygw/s3err"
	"github.com/versity/versitygw/s3response"
	"golang.org/x/sync/errgroup"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// DeleteObject removes an object or one version of it. A missing one is no error.
func (f *files) DeleteObject(ctx context.Context, in *s3.DeleteObjectInput) (*s3.DeleteObjectOutput, error) {
	c, err := f.caller(ctx, model.RoleReadWrite)
	if err != nil {
		return nil, f.failure(err)
	}
	gone, err := c.remove(ctx, *in.Bucket, types.ObjectIdentifier{
		Key: in.Key, VersionId: in.VersionId, ETag: in.IfMatch, Size: in.IfMatchSize,
		LastModifiedTime: in.IfMatchLastModifiedTime,
	})
	if gone.VersionId == nil {
		gone.VersionId = gone.DeleteMarkerVersionId
	}
	return &s3.DeleteObjectOutput{DeleteMarker: gone.DeleteMarker, VersionId: gone.VersionId}, f.failure(err)
}

// remove deletes an object and says which delete marker it added or removed. A missing object is no error, nor is a
// key that no object can have.
func (c *caller) remove(ctx context.Context, bucket string, o types.ObjectIdentifier) (types.DeletedObject, error) {
	version := backend.GetStringFromPtr(o.VersionId)
	gone := types.DeletedObject{Key: o.Key, VersionId: textOrNil(version)}
	var result *messages.CommandResult
	path, err := pathOf(bucket, backend.GetStringFromPtr(o.Key))
	if err == nil {
		result, err = c.removeAt(ctx, path, version, o)
	}
	if code := model.CodeOf(err); code == model.CodeNotFound || code == model.CodeInvalidArgument {
		return gone, nil
	}
	if result.GetDeleteMarker() {
		if version == "" {
			version = versionName(&messages.FileRow{Version: result.Version, Versioned: result.Versioned})
		}
		gone.DeleteMarker, gone.DeleteMarkerVersionId = new(true), &version
	}
	return gone, err
}

func (c *caller) removeAt(
	ctx context.Context, path, version string, o types.ObjectIdentifier,
) (*messages.CommandResult, error) {
	id, err := parseVersion(version)
	if err != nil {
		return nil, err
	}
	cond := &messages.Conditions{MarkMissing: true}
	if o.ETag != nil || o.Size != nil || o.LastModifiedTime != nil {
		row, err := c.statVersion(ctx, path, version)
		switch {
		case err == nil && !matches(o, row), version != "" && markerIn(err) != "":
			return nil, s3err.GetPreconditionFailedErr(s3err.ConditionIfMatch)
		case err != nil:
			return nil, err
		}
		cond.Versions, id = []uint64{row.Version}, row.VersionID()
	}
	if version == "" {
		return c.Store.Delete(ctx, c.tenant, path, cond)
	}
	return c.Store.ChangeVersion(ctx, &messages.ChangeVersion{
		Tenant: c.tenant, Path: path, VersionId: id, Action: messages.ChangeVersion_DELETE,
	})
}

// matches reports whether a version meets the conditions of a delete.
func matches(o types.ObjectIdentifier, row *messages.FileRow) bool {
	return (o.ETag == nil || *o.ETag == "*" || backend.AreEtagsSame(*o.ETag, etagOf(row))) &&
		(o.Size == nil || *o.Size == int64(row.SizeBytes)) &&
		(o.LastModifiedTime == nil || o.LastModifiedTime.Equal(*modified(row)))
}

// deletesAtOnce is how many files of one request are removed at the same time.
const deletesAtOnce = 32

// DeleteObjects removes up to 1,000 objects or versions and reports the outcome of each.
func (f *files) DeleteObjects(ctx context.Context, in *s3.DeleteObjectsInput) (out s3response.DeleteResult, err error) {
	c, err := f.caller(ctx, model.RoleReadWrite)
	if err != nil {
		return out, f.failure(err)
	}
	objects := in.Delete.Objects
	gone, errs := make([]types.DeletedObject, len(objects)), make([]error, len(objects))
	var deletes errgroup.Group
	deletes.SetLimit(deletesAtOnce)
	for i, object := range objects {
		if errs[i] = c.mayDelete(ctx, object); errs[i] != nil {
			continue
		}
		deletes.Go(func() error {
			gone[i], errs[i] = c.remove(ctx, *in.Bucket, object)
			return nil
		})
	}
	_ = deletes.Wait() // the errors are in errs
	for i, object := range objects {
		var refused s3err.S3Error
		if !errors.As(f.failure(errs[i]), &refused) {
			if gone[i].VersionId != nil && gone[i].DeleteMarker == nil {
				gone[i].DeleteMarker = new(false)
			}
			out.Deleted = append(out.Deleted, gone[i])
			continue
		}
		base := refused.BaseError()
		out.Error = append(out.Error, types.Error{
			Key: object.Key, VersionId: object.VersionId, Code: &base.Code, Message: &base.Description,
		})
	}
	var options struct{ Quiet bool } // the library does not pass it on
	if xml.Unmarshal(requestOf(ctx).http.Request.Body(), &options) == nil && options.Quiet {
		out.Deleted = nil
	}
	return out, nil
}

// abortAll ends the multipart uploads of a bucket that is being deleted.
func (c *caller) abortAll(ctx context.Context, bucket string) error {
	for after, more := "", true; more; more = after != "" {
		page, err := c.entries(ctx, &messages.List{Prefix: uploadsDir, After: after})
		if err != nil {
			return err
		}
		for _, file := range page.Files {
			if file.Row.Meta[metaBucket] != bucket {
				continue
			}
			if _, err := c.Store.Delete(ctx, c.tenant, file.Path, nil); err != nil && !isNotFound(err) {
				return err
			}
			c.removeParts(ctx, file.Path[len(uploadsDir):])
		}
		after = page.Next
	}
	return nil
}
