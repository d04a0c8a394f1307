package s3

import (
	"context"
	"encoding/base64"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/versity/versitygw/backend"
	"github.com/versity/versitygw/s3response"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// listing asks for one page of a bucket.
type listing struct {
	bucket, prefix, delimiter string
	after                     string // a key or a common prefix; empty: from the start
	afterVersion              string // of that key; empty: after all its versions
	most                      int32
	of                        messages.List_Of
}

// page is one page of a bucket.
type page struct {
	files    []*messages.ListedFile
	objects  []s3response.Object // one for each file
	prefixes []types.CommonPrefix
	next     string // the last key or common prefix if there are more; empty: this was the end
}

// entries returns one page of the tenant's files. Without a master it returns no_master, not an older list: an entry
// that is missing there may have been acknowledged.
func (c *caller) entries(ctx context.Context, req *messages.List) (*messages.ListReply, error) {
	req.Header, req.Tenant = &messages.Header{CheckedOnly: true}, c.tenant
	return c.Store.List(ctx, req)
}

// list reads one page, in the order of keys.
func (f *files) list(ctx context.Context, l listing) (*page, error) {
	c, err := f.bucket(ctx, l.bucket)
	if err != nil {
		return nil, err
	}
	if !utf8.ValidString(l.after) || !utf8.ValidString(l.delimiter) {
		return nil, model.Errorf(model.CodeInvalidArgument, "list", "the marker or the delimiter is not valid UTF-8")
	}
	bucket, root, p := l.bucket, "/"+l.bucket+"/", &page{}
	if possible := model.CheckStoredPrefix(root+l.prefix) == nil; l.most <= 0 || !possible {
		return p, nil // no key can match
	}
	req := &messages.List{
		Prefix: root + l.prefix, Delimiter: strings.Clone(l.delimiter), After: root + l.after,
		Limit: uint32(l.most), Of: l.of,
		DirectoryFile: directoryFile,
	}
	if req.AfterVersion, err = c.resumeBelow(ctx, l); err != nil {
		return nil, err
	}
	reply, err := c.entries(ctx, req)
	if err != nil {
		return nil, err
	}
	for _, file := range reply.Files {
		kind, sum := storedChecksum(file.Row)
		p.objects = append(p.objects, s3response.Object{
			Key: new(keyOf(bucket, file.Path)), ETag: new(etagOf(file.Row)), LastModified: modified(file.Row),
			Size:              new(int64(file.Row.SizeBytes)),
			ChecksumAlgorithm: []types.ChecksumAlgorithm{algorithmOf(kind)}, ChecksumType: typeOf(sum),
			StorageClass: types.ObjectStorageClass(classOf(file.Row)),
			Owner:        &types.Owner{ID: &c.tenant, DisplayName: &c.tenant},
		})
	}
	for _, dir := range reply.Prefixes {
		p.prefixes = append(p.prefixes, types.CommonPrefix{Prefix: new(dir[len(root):])})
	}
	p.files, p.next = reply.Files, strings.TrimPrefix(reply.Next, root)
	return p, nil
}

// resumeBelow returns List.after_version for the markers of a listing.
func (c *caller) resumeBelow(ctx context.Context, l listing) (uint64, error) {
	if l.afterVersion == "" {
		_, rest, grouped := strings.Cut(strings.TrimPrefix(l.after, l.prefix), l.delimiter)
		if grouped && rest != "" {
			return 1, nil // a key inside of a common prefix, which is listed if more keys follow
		}
		return 0, nil
	}
	if l.after == "" {
		return 0, model.Errorf(model.CodeInvalidArgument, "list", "version-id-marker needs a key-marker")
	}
	id, err := parseVersion(l.afterVersion)
	if id != model.NullVersion {
		return id, err
	}
	path, err := pathOf(l.bucket, l.after)
	if err != nil {
		return 0, err
	}
	row, err := c.statVersion(ctx, path, nullVersion)
	if isNotFound(err) { // the client has deleted it since; repeating versions is better than missing some
		return model.NullVersion, nil
	}
	return row.VersionID(), err
}

const defaultKeys = 1000

func keysWanted(most *int32) int32 {
	if most == nil {
		return defaultKeys
	}
	return min(*most, defaultKeys)
}

// ListObjects is version 1 of the listing, in which the next page begins after a key.
func (f *files) ListObjects(
	ctx context.Context, in *s3.ListObjectsInput,
) (out s3response.ListObjectsResult, err error) {
	prefix, delimiter, marker :=
		backend.GetStringFromPtr(in.Prefix), backend.GetStringFromPtr(in.Delimiter), backend.GetStringFromPtr(in.Marker)
	most := keysWanted(in.MaxKeys)
	p, err := f.list(ctx, listing{bucket: *in.Bucket, prefix: prefix, delimiter: delimiter, after: marker, most: most})
	if err != nil {
		return out, f.failure(err)
	}
	out = s3response.ListObjectsResult{
		Name: in.Bucket, Prefix: textOrNil(prefix), Marker: textOrNil(marker), MaxKeys: &most,
		Delimiter:   textOrNil(delimiter),
		IsTruncated: new(p.next != ""), Contents: p.objects, CommonPrefixes: p.prefixes,
	}
	if p.next != "" {
		out.NextMarker = &p.next
	}
	out.EncodingType, err = encodeKeys(ctx, p.keys(out.Prefix, out.Delimiter, out.Marker, out.NextMarker))
	return out, f.failure(err)
}

// ListObjectsV2 lists a bucket.
func (f *files) ListObjectsV2(
	ctx context.Context, in *s3.ListObjectsV2Input,
) (out s3response.ListObjectsV2Result, err error) {
	most, root, after := keysWanted(in.MaxKeys), "/"+*in.Bucket+"/", backend.GetStringFromPtr(in.StartAfter)
	if token := backend.GetStringFromPtr(in.ContinuationToken); token != "" {
		path, err := base64.RawURLEncoding.DecodeString(token)
		if err != nil || !strings.HasPrefix(string(path), root) {
			return out, f.failure(model.Errorf(model.CodeInvalidArgument, "list",
				"the continuation token is not one of this bucket"))
		}
		after = string(path[len(root):])
	}
	p, err := f.list(ctx, listing{
		bucket: *in.Bucket, prefix: backend.GetStringFromPtr(in.Prefix),
		delimiter: backend.GetStringFromPtr(in.Delimiter), after: after, most: most,
	})
	if err != nil {
		return out, f.failure(err)
	}
	if in.FetchOwner == nil || !*in.FetchOwner {
		for i := range p.objects {
			p.objects[i].Owner = nil
		}
	}
	out = s3response.ListObjectsV2Result{
		Name: in.Bucket, Prefix: textOrNil(backend.GetStringFromPtr(in.Prefix)),
		StartAfter:        textOrNil(backend.GetStringFromPtr(in.StartAfter)),
		ContinuationToken: textOrNil(backend.GetStringFromPtr(in.ContinuationToken)),
		MaxKeys:           &most, Delimiter: textOrNil(backend.GetStringFromPtr(in.Delimiter)),
		KeyCount: new(int32(len(p.objects) + len(p.prefixes))), IsTruncated: new(p.next != ""),
		Contents: p.objects, CommonPrefixes: p.prefixes,
	}
	if p.next != "" {
		out.NextContinuationToken = new(base64.RawURLEncoding.EncodeToString([]byte(root + p.next)))
	}
	out.EncodingType, err = encodeKeys(ctx, p.keys(out.Prefix, out.Delimiter, out.StartAfter))
	return out, f.failure(err)
}

// ListObjectVersions lists the versions and delete markers of a bucket, those of a key newest first.
func (f *files) ListObjectVersions(
	ctx context.Context, in *s3.ListObjectVersionsInput,
) (out s3response.ListVersionsResult, err error) {
	l := listing{
		bucket: *in.Bucket, prefix: backend.GetStringFromPtr(in.Prefix),
		delimiter: backend.GetStringFromPtr(in.Delimiter),
		after:     backend.GetStringFromPtr(in.KeyMarker), afterVersion: backend.GetStringFromPtr(in.VersionIdMarker),
		most: keysWanted(in.MaxKeys), of: messages.List_VERSIONS,
	}
	p, err := f.list(ctx, l)
	if err != nil {
		return out, f.failure(err)
	}
	out = s3response.ListVersionsResult{
		Name: in.Bucket, Prefix: &l.prefix, KeyMarker: &l.after, VersionIdMarker: &l.afterVersion, MaxKeys: &l.most,
		Delimiter: textOrNil(l.delimiter), IsTruncated: new(p.next != ""), NextKeyMarker: textOrNil(p.next),
		CommonPrefixes: p.prefixes,
	}
	var entries []versionEntry
	for i, o := range p.objects {
		row, version, latest := p.files[i].Row, versionName(p.files[i].Row), &p.files[i].Newest
		if *o.Key == p.next { // a number also for the null version: it stays valid if that is deleted or replaced
			out.NextVersionIdMarker = new(strconv.FormatUint(row.VersionID(), 10))
		}
		if row.DeleteMarker {
			entries = append(entries, versionEntry{"DeleteMarker", types.DeleteMarkerEntry{
				Key: o.Key, LastModified: o.LastModified, Owner: o.Owner, IsLatest: latest, VersionId: &version,
			}})
			continue
		}
		entries = append(entries, versionEntry{"Version", s3response.ObjectVersion{
			Key: o.Key, ETag: o.ETag, LastModified: o.LastModified, Size: o.Size, Owner: o.Owner, IsLatest: latest,
			VersionId:    &version,
			StorageClass: types.ObjectVersionStorageClass(o.StorageClass), ChecksumAlgorithm: o.ChecksumAlgorithm,
			ChecksumType: o.ChecksumType,
		}})
	}
	out.EncodingType, err = encodeKeys(ctx, p.keys(out.Prefix, out.Delimiter, out.KeyMarker, out.NextKeyMarker))
	if err == nil {
		requestOf(ctx).answer, err = marshalVersions(&out, entries)
	}
	return out, f.failure(err)
}
