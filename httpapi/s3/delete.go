package s3

import (
	"cmp"
	"context"
	"slices"
	"strconv"

	"tiercel/cluster/dates"
	"tiercel/cluster/model"
	"tiercel/httpapi/s3/s3err"
	"tiercel/internal/data/releases"
	"tiercel/internal/env"
	"tiercel/messages"
)

const (
	maxDeletes = 1000 // keys of one DeleteObjects
	// parallelDeletes is how many keys of one request are looked up or removed at the same time. Each such step takes
	// round trips between nodes, so up to maxWideDeletes requests of a node may use wideDeletes instead. More of them
	// could fill the gateway's queue.
	parallelDeletes, wideDeletes = 32, 128
	maxWideDeletes               = 16
)

// deletion names an object or a version to delete, with optional conditions.
type deletion struct {
	Key, VersionId               string
	ETag, Size, LastModifiedTime string
	bypass                       bool // of a governance retention
}

// oversized reports whether key and version are far longer than valid ones. The response repeats both, and escaping can
// make them five times as long.
func (d deletion) oversized() bool { return len(d.Key)+len(d.VersionId) > model.MaxS3KeyBytes+128 }

// deleted is the outcome of a deletion. It names the delete marker that was added or removed.
type deleted struct {
	Key                   string
	VersionId             string `xml:",omitempty"`
	DeleteMarker          *bool  `xml:",omitempty"`
	DeleteMarkerVersionId string `xml:",omitempty"`
}

func (r *request) deleteObject() error {
	d := deletion{
		r.key, r.version, r.field("if-match"), r.field("x-amz-if-match-size"),
		r.field("x-amz-if-match-last-modified-time"), r.bypasses(r.object),
	}
	if err := r.mayCompare(r.object, d.ETag, d.Size, d.LastModifiedTime); err != nil {
		return err
	}
	gone, err := r.remove(d)
	if err != nil {
		return err
	}
	if gone.DeleteMarker != nil {
		r.setHeader("x-amz-delete-marker", "true")
	}
	r.setHeader(headerVersion, cmp.Or(gone.VersionId, gone.DeleteMarkerVersionId))
	return r.noContent(nil)
}

// remove carries out a deletion. A missing object is no error unless the deletion names an ETag, nor is a key that no
// object can have. It is safe for concurrent use.
func (r *request) remove(d deletion) (gone deleted, err error) {
	gone = deleted{Key: d.Key, VersionId: d.VersionId}
	path, err := pathOf(r.bucket, d.Key)
	if d.Key == "" || s3err.Code(err) == "InvalidArgument" {
		return gone, nil
	} else if err != nil {
		return gone, err
	}
	result, err := r.removeAt(path, d)
	switch {
	// Clients claim an object by deleting it with its ETag, so only one of them may succeed.
	case isNotFound(err) && d.ETag != "":
		return gone, s3err.NoSuchKey
	case isNotFound(err):
		return gone, nil
	}
	if result.GetDeleteMarker() {
		marker := versionName(&messages.FileRow{Version: result.Version, Versioned: result.Versioned})
		gone.DeleteMarker = new(true)
		// With a version id, the request has removed that marker. Without one, it has added a new marker.
		gone.DeleteMarkerVersionId = cmp.Or(d.VersionId, marker)
	}
	return gone, err
}

func (r *request) removeAt(path string, d deletion) (*messages.CommandResult, error) {
	id, err := parseVersion(d.VersionId)
	if err != nil {
		return nil, err
	}
	// As in S3, a deletion in a versioned bucket leaves a delete marker even if the key has no object.
	cond := &messages.Conditions{MarkMissing: true}
	if d.ETag != "" || d.Size != "" || d.LastModifiedTime != "" {
		// The catalog cannot check these conditions. Check them against a row here, and then delete only that version,
		// so that a write in between is not deleted unchecked. A delete marker meets no condition.
		row, err := r.statPath(path, d.VersionId)
		switch {
		case err == nil && !d.matches(row), d.VersionId != "" && markerIn(err) != "":
			return nil, errCondition("If-Match")
		case err != nil:
			return nil, err
		}
		cond.Versions = []uint64{row.VersionID()}
		id = row.VersionID()
	}
	if d.VersionId == "" {
		return r.Store.Delete(r.ctx, r.Tenant, path, cond)
	}
	return r.changeVersion(&messages.ChangeVersion{
		Tenant: r.Tenant, Path: path, VersionId: id, Action: messages.ChangeVersion_DELETE, BypassGovernance: d.bypass,
	})
}

// matches reports whether a version meets the conditions. A malformed condition is not met.
func (d deletion) matches(row *messages.FileRow) bool {
	at, _ := parseDate(d.LastModifiedTime)
	return (d.ETag == "" || matchesETag(d.ETag, row)) &&
		(d.Size == "" || d.Size == strconv.FormatUint(row.SizeBytes, 10)) &&
		(d.LastModifiedTime == "" || dates.Of(row).Matches(at))
}

// mayDelete checks one key of DeleteObjects.
func (r *request) mayDelete(o *object, d deletion) error {
	// A key at the address of a release is authorized by its real key.
	if err := r.locate(o); err != nil {
		return err
	}
	if err := r.may(r.op.action, r.op.versionAction, o); err != nil {
		return err
	}
	// This rejects a key at the address of a release, which is read-only.
	if err := r.enter(o.address, false); err != nil {
		return err
	}
	return r.mayCompare(o, d.ETag, d.Size, d.LastModifiedTime)
}

// findAddresses looks up the addresses of many keys concurrently, so that mayDelete finds them. It stops at an
// error. mayDelete then looks up the remaining ones, and reports an error for each key that it concerns.
func (r *request) findAddresses(keys []deletion, atOnce int) {
	var paths []string
	for _, d := range keys {
		if path := addressPath(r.bucket, d.Key); path != "" {
			paths = append(paths, path)
		}
	}
	slices.Sort(paths)
	paths = slices.Compact(paths)
	found := make([]*releases.Address, len(paths))
	known := make([]bool, len(paths))
	_ = env.All(r.ctx, env.Live{}, len(paths), atOnce, func(ctx context.Context, i int) (err error) {
		found[i], err = r.releases().AddressOf(ctx, paths[i])
		known[i] = err == nil
		return err
	})
	for i, path := range paths {
		if known[i] {
			r.keepAddress(r.bucket, path, found[i])
		}
	}
}

// deleteObjects removes objects or versions, and reports the outcome of each.
func (r *request) deleteObjects() error {
	var in struct {
		Quiet  bool
		Object []deletion
	}
	if r.decode("Delete", &in) != nil || len(in.Object) > maxDeletes ||
		slices.ContainsFunc(in.Object, deletion.oversized) {
		return s3err.MalformedXML
	}
	atOnce := parallelDeletes
	if len(in.Object) > atOnce {
		defer r.largeDeletes.Add(-1)
		if r.largeDeletes.Add(1) <= maxWideDeletes {
			atOnce = wideDeletes
		}
	}
	r.findAddresses(in.Object, atOnce)
	gone := make([]deleted, len(in.Object))
	errs := make([]error, len(in.Object))
	// Authorize the keys one by one, because that changes the request's caches. Only remove is safe for concurrent use.
	for i, d := range in.Object {
		o := &object{bucket: r.bucket, key: d.Key, version: d.VersionId}
		if errs[i] = r.mayDelete(o, d); errs[i] == nil {
			in.Object[i].bypass = r.bypasses(o)
			errs[i] = r.issuePermits(o, true)
		}
	}
	env.Each(env.Live{}, len(in.Object), atOnce, func(i int) {
		if errs[i] == nil {
			gone[i], errs[i] = r.remove(in.Object[i])
		}
	})
	type failure struct {
		Key           string
		VersionId     string `xml:",omitempty"`
		Code, Message string
	}
	var out struct {
		Deleted []deleted
		Error   []failure
	}
	for i, d := range in.Object {
		switch {
		case errs[i] != nil:
			e := r.report(&object{bucket: r.bucket, key: d.Key, version: d.VersionId}, errs[i])
			out.Error = append(out.Error, failure{d.Key, d.VersionId, e.Code, e.Message})
		case !in.Quiet:
			if d.VersionId != "" && gone[i].DeleteMarker == nil {
				gone[i].DeleteMarker = new(false)
			}
			out.Deleted = append(out.Deleted, gone[i])
		}
	}
	return r.reply("DeleteResult", out)
}
