package s3

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/versity/versitygw/s3err"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// The record of a bucket is an empty file in bucketsDir. Its metadata holds the bucket's settings, so they are as
// durable as the catalog, and no volume is needed to read them.
const (
	metaCreated = model.MetaHidden + "created" // Unix seconds; absent until the record is first changed
	metaPolicy  = model.MetaHidden + "policy"
	metaCORS    = model.MetaHidden + "cors"

	recordLifetime = 2 * time.Second // how long a node uses a record before it reads it again
	maxRecords     = 2000            // in the memory of a node
	recordTries    = 32              // of a change that races with others
)

// record holds the settings of a bucket. It is never modified.
type record struct {
	row     *messages.FileRow // nil for a directory that was made by other means than S3
	policy  *policy           // nil if there is none
	expires time.Time
}

func (r *record) setting(name string) string { return r.row.GetMeta()[name] }

// createdAt returns the creation time of a bucket from the row of its record. Without a row it is the start of 1970.
func createdAt(row *messages.FileRow) time.Time {
	seconds, err := strconv.ParseInt(row.GetMeta()[metaCreated], 10, 64)
	if err != nil {
		seconds = row.GetModifiedUnixMs() / 1000
	}
	return time.Unix(seconds, 0).UTC()
}

type bucketID struct{ tenant, name string }

// recordCache holds the records that this node has read lately.
type recordCache struct {
	mu      sync.Mutex
	records map[bucketID]*record
	changes uint64 // made through this node
}

// get returns a record that has not expired, or nil, and the count to pass to keep.
func (c *recordCache) get(id bucketID) (r *record, changes uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if r := c.records[id]; r != nil && time.Now().Before(r.expires) {
		return r, c.changes
	}
	return nil, c.changes
}

// keep stores a record, unless this node has changed one since get: the read may have missed that change.
func (c *recordCache) keep(id bucketID, r *record, changes uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if changes != c.changes {
		return
	}
	if c.records == nil || len(c.records) >= maxRecords {
		c.records = make(map[bucketID]*record)
	}
	c.records[bucketID{id.tenant, strings.Clone(id.name)}] = r
}

// drop is called after each attempt to change a record. An attempt that failed may have been applied, too.
func (c *recordCache) drop(id bucketID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.changes++
	delete(c.records, id)
}

// record returns the record of a bucket, from memory if possible.
func (c *caller) record(ctx context.Context, bucket string) (*record, error) {
	id := bucketID{c.tenant, bucket}
	r, changes := c.records.get(id)
	if r != nil {
		return r, nil
	}
	r, err := c.readRecord(ctx, bucket)
	if err == nil {
		c.records.keep(id, r, changes)
	}
	return r, err
}

// readRecord returns the newest record of a bucket, or NoSuchBucket.
func (c *caller) readRecord(ctx context.Context, bucket string) (*record, error) {
	r, path := &record{expires: time.Now().Add(recordLifetime)}, bucketsDir+bucket
	// Unlike Stat, this never answers from a catalog that may be behind, where a policy could be missing.
	page, err := c.entries(ctx, &messages.List{Prefix: path, Limit: 1})
	if err != nil {
		return nil, err
	}
	if len(page.Files) == 0 || page.Files[0].Path != path {
		empty, err := c.empty(ctx, bucket)
		if empty {
			err = s3err.GetBucketErr(s3err.ErrNoSuchBucket, bucket)
		}
		return r, err
	}
	r.row = page.Files[0].Row
	if text := r.setting(metaPolicy); text != "" {
		if r.policy, err = parsePolicy([]byte(text), bucket); err != nil {
			return nil, fmt.Errorf("read the policy of %s: %w", bucket, err)
		}
	}
	return r, nil
}

// bucketSetting returns the newest value of a setting, or the error missing if the bucket does not have it.
func (f *files) bucketSetting(ctx context.Context, bucket, name string, missing s3err.ErrorCode) (string, error) {
	c, err := f.caller(ctx, model.RoleReadOnly)
	if err != nil {
		return "", f.failure(err)
	}
	r, err := c.readRecord(ctx, bucket)
	if err != nil {
		return "", f.failure(err)
	}
	if r.setting(name) == "" {
		return "", s3err.GetBucketErr(missing, bucket)
	}
	return r.setting(name), nil
}

// setBucketSetting changes one setting and keeps the others. An empty value removes it.
func (f *files) setBucketSetting(ctx context.Context, bucket, name, value string) error {
	c, err := f.caller(ctx, model.RoleReadWrite)
	if err != nil {
		return f.failure(err)
	}
	defer f.records.drop(bucketID{c.tenant, bucket})
	for range recordTries {
		err := c.changeRecord(ctx, bucket, name, value)
		if model.CodeOf(err) != model.CodePreconditionFailed && !isNotFound(err) {
			return f.failure(err)
		}
	}
	return s3err.GetAPIError(s3err.ErrSlowDown)
}

// changeRecord writes a record on the condition that nobody has written it since it was read.
func (c *caller) changeRecord(ctx context.Context, bucket, name, value string) error {
	old, err := c.readRecord(ctx, bucket)
	if err != nil || old.setting(name) == value {
		return err
	}
	created := strconv.FormatInt(createdAt(old.row).Unix(), 10)
	meta := with(old.row.GetMeta(), map[string]string{name: value, metaCreated: created})
	if value == "" {
		delete(meta, name)
	}
	size := 0
	for name, value := range meta {
		size += len(name) + len(value)
	}
	if size > model.MaxMetaBytes {
		return model.Errorf(model.CodeInvalidArgument, "change bucket",
			"the policy, CORS rules and tags of the bucket would have %d bytes; at most %d are allowed",
			size, model.MaxMetaBytes)
	}
	req := &model.PutRequest{Tenant: c.tenant, Path: bucketsDir + bucket, Meta: meta, Body: strings.NewReader("")}
	if old.row == nil {
		req.MustNotExist = true
	} else {
		req.IfMatch, req.Versions = true, []uint64{old.row.Version}
	}
	_, err = c.put(ctx, req)
	return err
}
