package s3

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/valyala/fasthttp"
	"github.com/versity/versitygw/backend"

	"tiercel/cluster/model"
	"tiercel/httpapi/multipart"
	"tiercel/messages"
)

// Names in the metadata of a file. No header of a client can have them, and the HTTP API does not show them.
const (
	// MD5 of the content, or of the MD5s of its parts, "-" and their number
	metaETag     = model.MetaHidden + "etag"
	metaChecksum = model.MetaHidden + "checksum" // algorithm, ":", base64
	metaRedirect = model.MetaHidden + "redirect" // website redirect; stored but not served
	metaTags     = model.MetaHidden + "tags"     // as a query
	metaUpload   = multipart.MetaUpload

	// metaDefaultSum is a part's additional checksum of defaultKind, if its own checksum is of another kind.
	metaDefaultSum = model.MetaHidden + "crc64"

	// In the record of an upload, these describe the future object.
	metaBucket    = model.MetaBucket
	metaKey       = model.MetaKey
	metaTier      = model.MetaHidden + "tier"
	metaRequested = model.MetaHidden + "asked"
	metaKind      = model.MetaHidden + "kind" // checksum kind required of each part; empty: any
	metaFull      = model.MetaHidden + "full" // the object's checksum covers its content, not the parts' checksums
)

// etagOf returns the ETag of a file, in quotes. A file that was not stored through S3 has no MD5; the "-" tells clients
// not to compare it with one.
func etagOf(row *messages.FileRow) string {
	if etag := row.Meta[metaETag]; etag != "" {
		return `"` + etag + `"`
	}
	return fmt.Sprintf(`"%024x%08x-1"`, row.VersionID(), row.Crc32C)
}

// attributes are the headers and metadata of an object.
type attributes struct {
	metadata                                                               map[string]string
	encoding, disposition, language, cacheControl, expires, redirect, tags *string
}

// meta converts the attributes to file metadata, in the same form as the HTTP API.
func (a *attributes) meta() map[string]string {
	meta := make(map[string]string, len(a.metadata)+1)
	for name, value := range a.metadata {
		meta[strings.ToLower(name)] = value
	}
	set := func(name string, value *string) {
		if value != nil && *value != "" {
			meta[name] = *value
		}
	}
	set(":content-encoding", plainEncoding(a.encoding))
	set(":content-disposition", a.disposition)
	set(":content-language", a.language)
	set(":cache-control", a.cacheControl)
	set(":expires", a.expires)
	set(metaRedirect, a.redirect)
	set(metaTags, a.tags)
	return meta
}

// checkTags refuses an x-amz-tagging header that could not be read back.
func checkTags(header *string) error {
	_, err := backend.ParseObjectTags(backend.GetStringFromPtr(header))
	return err
}

// plainEncoding leaves out aws-chunked, which is how the content travels and not how it is stored.
func plainEncoding(value *string) *string {
	if value == nil {
		return nil
	}
	var kept []string
	for coding := range strings.SplitSeq(*value, ",") {
		if coding = strings.TrimSpace(coding); coding != "" && !strings.EqualFold(coding, "aws-chunked") {
			kept = append(kept, coding)
		}
	}
	joined := strings.Join(kept, ",")
	return &joined
}

// shown returns the user metadata of a file, without stored headers and hidden entries.
func shown(row *messages.FileRow) map[string]string {
	out := make(map[string]string)
	for name, value := range row.Meta {
		if !strings.HasPrefix(name, ":") && !strings.HasPrefix(name, model.MetaHidden) {
			out[name] = value
		}
	}
	return out
}

func kept(row *messages.FileRow, name string) *string { return textOrNil(row.Meta[":"+name]) }

func textOrNil(text string) *string {
	if text == "" {
		return nil
	}
	return &text
}

func contentType(row *messages.FileRow) *string {
	if row.ContentType == "" {
		return new("binary/octet-stream")
	}
	return &row.ContentType
}

// storageClass returns the requested storage class; the library passes it on for copies only.
func storageClass(ctx context.Context) string {
	if request, ok := ctx.(*fasthttp.RequestCtx); ok {
		return string(request.Request.Header.Peek("X-Amz-Storage-Class"))
	}
	return ""
}

// requestedTier is the tier for a storage class; unset: the path decides.
func requestedTier(class string) (model.Tier, error) {
	switch class {
	case "", string(types.StorageClassStandard):
		return model.TierUnset, nil
	case string(types.StorageClassStandardIa):
		return model.TierImportant, nil
	case string(types.StorageClassReducedRedundancy):
		return model.TierRebuildable, nil
	}
	return 0, model.Errorf(model.CodeInvalidArgument, "put",
		"the storage class %q does not exist here; there are STANDARD, STANDARD_IA and REDUCED_REDUNDANCY", class)
}

func classOf(row *messages.FileRow) types.StorageClass {
	switch model.Tier(row.TierAsked) {
	case model.TierImportant:
		return types.StorageClassStandardIa
	case model.TierRebuildable:
		return types.StorageClassReducedRedundancy
	}
	return types.StorageClassStandard
}

func modified(row *messages.FileRow) *time.Time {
	at := time.UnixMilli(row.ModifiedUnixMs).UTC().Truncate(time.Second)
	return &at
}

// contentMeta names the metadata that describes the content of a file.
var contentMeta = []string{
	metaETag, metaChecksum, metaUpload, metaPartSize, metaPartSizes, metaPartExtents, metaPartSums,
}

// sameContent returns the entries of a file's metadata that are named in contentMeta.
func sameContent(row *messages.FileRow) map[string]string {
	out := make(map[string]string)
	for _, name := range contentMeta {
		if value := row.Meta[name]; value != "" {
			out[name] = value
		}
	}
	return out
}

// with returns a copy of metadata with more in it.
func with(meta, more map[string]string) map[string]string {
	out := make(map[string]string, len(meta)+len(more))
	maps.Copy(out, meta)
	maps.Copy(out, more)
	return out
}

// owned copies metadata. The strings of a request lie in buffers that the next one overwrites, and a write may still be
// on its way to the log when its request has ended.
func owned(meta map[string]string) map[string]string {
	out := make(map[string]string, len(meta))
	for name, value := range meta {
		out[strings.Clone(name)] = strings.Clone(value)
	}
	return out
}
