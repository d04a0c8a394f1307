package s3

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/valyala/fasthttp"
	"github.com/versity/versitygw/s3err"
	"github.com/versity/versitygw/s3response"

	"tiercel/cluster/model"
	"tiercel/messages"
)

const (
	nullVersion = "null"
	// foreignVersion stands for a version id of another store. No file here has it.
	foreignVersion = model.NullVersion - 1
)

// parseVersion returns the catalog's id for a version id of S3, or 0 if that is empty.
func parseVersion(text string) (uint64, error) {
	if text == "" {
		return 0, nil
	}
	switch id, err := strconv.ParseUint(text, 10, 63); {
	case text == nullVersion:
		return model.NullVersion, nil
	case err == nil && id > 0:
		return id, nil
	case strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) }):
		return 0, s3err.GetInvalidArgumentErr(s3err.InvalidArgVersionId, text)
	}
	return foreignVersion, nil
}

// versionName returns the version id of a row in S3.
func versionName(row *messages.FileRow) string {
	if !row.Versioned {
		return nullVersion
	}
	return strconv.FormatUint(row.VersionID(), 10)
}

// versionHeader returns x-amz-version-id for a row, or "" if versioning never applied to it.
func versionHeader(row *messages.FileRow) string {
	if !row.Versioned && row.StoredStamp == 0 && !row.Old() {
		return ""
	}
	return versionName(row)
}

// statVersion returns the row of a version of an object; "" is the current one.
func (c *caller) statVersion(ctx context.Context, path, version string) (*messages.FileRow, error) {
	id, err := parseVersion(version)
	if err != nil {
		return nil, err
	}
	reply, err := c.Store.StatVersion(ctx, c.tenant, path, id, false)
	if err != nil {
		return nil, err
	}
	if reply.Unchecked {
		return nil, model.Errorf(model.CodeNoMaster, "stat", "there is no master at the moment; try again")
	}
	return reply.Row, nil
}

// markerIn returns the version id of the delete marker that caused an error, or "".
func markerIn(err error) string {
	var e *model.Error
	if errors.As(err, &e) {
		return e.Details[model.DetailDeleteMarker]
	}
	return ""
}

// versionError turns not_found into S3's answer for a missing version or a delete marker, with its headers.
func versionError(ctx context.Context, err error, key, version string) error {
	if !isNotFound(err) {
		return err
	}
	marker := markerIn(err)
	if request, ok := ctx.(*fasthttp.RequestCtx); ok && marker != "" {
		request.Response.Header.Set("x-amz-delete-marker", "true")
		request.Response.Header.Set("x-amz-version-id", marker)
	}
	switch {
	case version == "":
		return err
	case marker != "":
		return s3err.GetAPIError(s3err.ErrMethodNotAllowed)
	}
	return s3err.GetNoSuchVersionErr(key, version)
}

// rules returns the versioning rules at and below a bucket. The first may be that of the whole tenant.
func (c *caller) rules(ctx context.Context, bucket string) ([]*messages.VersioningRow, error) {
	reply, err := c.entries(ctx, &messages.List{Prefix: "/" + bucket + "/", Of: messages.List_RULES, Limit: 1})
	return reply.GetRules(), err
}

// GetBucketVersioning says whether a bucket keeps old versions.
func (f *files) GetBucketVersioning(
	ctx context.Context, bucket string,
) (out s3response.GetBucketVersioningOutput, err error) {
	// The library also asks before each write, but needs the answer only for object lock, which no bucket has.
	if request, ok := ctx.(*fasthttp.RequestCtx); ok && !request.IsGet() {
		return out, nil
	}
	c, err := f.bucket(ctx, bucket)
	if err != nil {
		return out, f.failure(err)
	}
	rules, err := c.rules(ctx, bucket)
	switch {
	case len(rules) == 0 || !strings.HasPrefix("/"+bucket+"/", rules[0].Prefix):
	case rules[0].State == messages.VersioningState_VERSIONING_ENABLED:
		out.Status = new(types.BucketVersioningStatusEnabled)
	default:
		out.Status = new(types.BucketVersioningStatusSuspended)
	}
	return out, f.failure(err)
}

// PutBucketVersioning enables or suspends versioning. It applies to the next write, on every node.
func (f *files) PutBucketVersioning(ctx context.Context, bucket string, status types.BucketVersioningStatus) error {
	c, err := f.caller(ctx, model.RoleReadWrite)
	if err != nil {
		return f.failure(err)
	}
	rule := &messages.SetVersioning{
		Tenant: c.tenant, Prefix: "/" + bucket + "/", State: messages.VersioningState_VERSIONING_ENABLED,
	}
	if status == types.BucketVersioningStatusSuspended {
		rule.State = messages.VersioningState_VERSIONING_SUSPENDED
	}
	return f.failure(f.Store.SetVersioning(ctx, rule))
}

// endVersioning removes the rules of an empty bucket, so that a new bucket of that name starts without them.
func (c *caller) endVersioning(ctx context.Context, bucket string) error {
	rules, err := c.rules(ctx, bucket)
	for _, rule := range slices.Backward(rules) {
		if err == nil && rule.Prefix != "/" {
			err = c.Store.SetVersioning(ctx, &messages.SetVersioning{Tenant: c.tenant, Prefix: rule.Prefix})
		}
	}
	return err
}
