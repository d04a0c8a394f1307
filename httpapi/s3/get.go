package s3

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/http/httpguts"

	"tiercel/cluster/dates"
	"tiercel/cluster/model"
	"tiercel/httpapi/s3/s3err"
	"tiercel/httpapi/s3/storageclass"
	"tiercel/messages"
)

func isHeaderValue(text string) bool { return httpguts.ValidHeaderFieldValue(text) }

// responseHeaders has the name of each model.Header in a response.
var responseHeaders = func() (names [len(model.HeaderNames)]string) {
	for i, name := range model.HeaderNames {
		names[i] = http.CanonicalHeaderKey(name)
	}
	return names
}()

// getObject answers GET and HEAD of an object.
func (r *request) getObject() error {
	part, err := r.checkReadParams()
	if err != nil {
		return err
	}
	row, err := r.readable(r.object)
	if err != nil {
		return err
	}
	fresh, err := r.checkRead("", row)
	if err != nil {
		return err
	}
	if fresh {
		r.http.SetStatusCode(http.StatusNotModified)
		r.describe(row)
		return nil
	}
	s, partial, stored, err := r.selectBytes(row, part)
	if err != nil {
		return err
	}
	if r.method == http.MethodHead {
		r.http.Response.Header.SetContentLength(int(s.length))
	} else {
		// Send reads the first piece, and can still fail. The object's headers are set only afterwards, so an error
		// response does not have them.
		content, err := r.permit.Reader(r.ctx, r.Store, r.path, row, s.from, s.length)
		if err == nil {
			err = r.front.Send(content, int64(s.length))
		}
		if err != nil {
			return err
		}
	}
	r.describe(row)
	if partial {
		r.http.SetStatusCode(http.StatusPartialContent)
		r.setHeader("Content-Range", fmt.Sprintf("bytes %d-%d/%d", s.from, s.from+s.length-1, row.SizeBytes))
	}
	if part > 0 && partCount(row) > 0 {
		r.setHeader("x-amz-mp-parts-count", strconv.Itoa(partCount(row)))
	}
	if stored.algorithm != "" {
		r.setSum(stored, storedSum(row).kind()) // the kind is that of the object, also for a part
	}
	return nil
}

// checkReadParams validates the query of a GET or HEAD, and returns the number of the part that it asks for, or 0.
func (r *request) checkReadParams() (part int, err error) {
	for _, p := range r.query {
		switch {
		case !strings.HasPrefix(p.Name, "response-"):
		case r.Who == nil:
			return 0, s3err.InvalidRequest(
				"Request specific response headers cannot be used for anonymous GET requests.")
		case !isHeaderValue(p.Value):
			return 0, s3err.InvalidArgument(p.Name, p.Value, "the value cannot be sent as a header")
		}
	}
	if !r.hasParam("partNumber") {
		return 0, nil
	}
	if part, err = r.partNumber(); err == nil && r.field("range") != "" {
		err = s3err.InvalidRequest("Cannot specify both Range header and partNumber query parameter")
	}
	return part, err
}

// selectBytes returns the bytes that a read asks for, and their checksum if it is wanted and known.
func (r *request) selectBytes(row *messages.FileRow, part int) (s span, partial bool, stored sum, err error) {
	if r.field(sumPrefix+"mode") == "ENABLED" {
		stored = storedSum(row)
	}
	if part > 0 {
		if s, err = r.partSpan(row, part); err == nil && partCount(row) > 0 {
			// The value is empty if the checksums of the parts were not kept. The response then has none.
			stored.value = partSums(row)[part-1]
		}
		// Content-Range cannot describe an empty part, so that is not a partial response.
		return s, s.length > 0, stored, err
	}
	if header := r.field("range"); header != "" {
		// If-Range has an ETag or a date. If the object no longer matches it, the range is ignored and all of it is
		// sent.
		current := r.field("if-range")
		at, isDate := parseDate(current)
		if current == "" || current == etagOf(row) || (isDate && dates.Of(row).Matches(at)) {
			if s, partial, err = parseRange(header, row.SizeBytes); partial || err != nil {
				// The stored checksum is that of the whole object, and would not match a range.
				return s, partial, sum{}, err
			}
		}
	}
	return span{0, row.SizeBytes}, false, stored, nil
}

// describe sets the headers of an object. The sandbox keeps a stored page from running scripts on this origin.
func (r *request) describe(row *messages.FileRow) {
	head := &r.http.Response.Header
	meta := model.DecodeHeaders(row.Meta)
	head.SetContentType(cmp.Or(r.param("response-content-type"), row.ContentType, defaultType))
	head.SetLastModified(modified(row))
	r.setHeader("ETag", etagOf(row))
	r.setHeader("Accept-Ranges", "bytes")
	r.setHeader("Content-Security-Policy", "sandbox")
	r.setHeader("X-Content-Type-Options", "nosniff")
	r.setHeader(fieldStorageClass, storageclass.Of(row.Tier))
	for _, p := range slices.Backward(r.query) { // the first of several counts
		if name, overrides := strings.CutPrefix(p.Name, "response-"); overrides && p.Value != "" {
			if i := slices.Index(model.HeaderNames[:], name); i >= 0 {
				meta.Headers[i] = p.Value
			}
		}
	}
	r.describeRelease() // the object's own Cache-Control takes precedence
	for i, value := range meta.Headers {
		r.setHeader(responseHeaders[i], value)
	}
	for name, value := range meta.User {
		head.Set(userPrefix+name, value)
	}
	// An object that was never versioned has no version header, unless the request has named a version, such as "null".
	r.setHeader(headerVersion, cmp.Or(versionHeader(row), r.version))
	r.describeLock(row)
	r.describeEncryption(row)
	r.setHeader(fieldRedirect, metaRedirect.In(row.Meta))
	if all := metaTags.In(row.Meta); all != "" {
		head.Set("x-amz-tagging-count", strconv.Itoa(len(storedTags(all))))
	}
}

// attributeNames are the values of x-amz-object-attributes.
var attributeNames = []string{"ETag", "Checksum", "ObjectParts", "StorageClass", "ObjectSize"}

type objectAttributes struct {
	ETag         string         `xml:",omitempty"`
	Checksum     *sumAttributes `xml:",omitempty"`
	ObjectParts  *partsPage     `xml:",omitempty"`
	StorageClass string         `xml:",omitempty"`
	ObjectSize   *uint64        `xml:",omitempty"`
}

type sumAttributes struct {
	Sum          sum
	ChecksumType string
}

type partsPage struct {
	PartsCount                                       int `xml:",omitempty"`
	PartNumberMarker, NextPartNumberMarker, MaxParts int
	IsTruncated                                      bool
	Part                                             []partEntry
}

// getAttributes answers GetObjectAttributes.
func (r *request) getAttributes() error {
	const field = "x-amz-object-attributes"
	wanted := strings.FieldsFunc(r.field(field), func(c rune) bool { return c == ',' || c == ' ' })
	if len(wanted) == 0 {
		return s3err.InvalidRequest(
			"The %s header specifying the attributes to be retrieved is either missing or empty", field)
	}
	if slices.ContainsFunc(wanted, func(name string) bool { return !slices.Contains(attributeNames, name) }) {
		return s3err.InvalidArgument(field, r.field(field), "Invalid attribute name specified.")
	}
	row, err := r.readable(r.object)
	// r.err is the result of the lookup itself. For this operation a delete marker is NoSuchKey, even if the request
	// names its version, for which readable returns MethodNotAllowed.
	if markerIn(r.err) != "" {
		return s3err.NoSuchKey
	} else if err != nil {
		return err
	}
	var out objectAttributes
	if slices.Contains(wanted, "ETag") {
		out.ETag = strings.Trim(etagOf(row), `"`)
	}
	if stored := storedSum(row); slices.Contains(wanted, "Checksum") {
		bare, _, _ := strings.Cut(stored.value, "-") // S3 leaves out the number of parts here
		out.Checksum = &sumAttributes{sum{stored.algorithm, bare}, stored.kind()}
	}
	if slices.Contains(wanted, "ObjectParts") && partCount(row) > 0 {
		if out.ObjectParts, err = r.describeParts(row); err != nil {
			return err
		}
	}
	if slices.Contains(wanted, "StorageClass") {
		out.StorageClass = storageclass.Of(row.Tier)
	}
	if slices.Contains(wanted, "ObjectSize") {
		out.ObjectSize = &row.SizeBytes
	}
	r.http.Response.Header.SetLastModified(modified(row))
	r.setHeader(headerVersion, versionHeader(row))
	return r.reply("GetObjectAttributesResponse", out)
}

func (r *request) describeParts(row *messages.FileRow) (*partsPage, error) {
	after, badMarker := count("x-amz-part-number-marker", r.field("x-amz-part-number-marker"), 0)
	most, badSize := count("x-amz-max-parts", r.field("x-amz-max-parts"), maxListed)
	sizes, err := r.partSizes(row)
	if err := cmp.Or(badMarker, badSize, err); err != nil {
		return nil, err
	}
	most = min(most, maxListed)
	end := min(after+most, len(sizes))
	sums := partSums(row)
	page := &partsPage{
		PartsCount: len(sizes), PartNumberMarker: after, NextPartNumberMarker: end, MaxParts: most,
		IsTruncated: end < len(sizes),
	}
	for i := after; i < end; i++ {
		page.Part = append(page.Part,
			partEntry{PartNumber: i + 1, Size: sizes[i], Sum: sum{storedSum(row).algorithm, sums[i]}})
	}
	return page, nil
}
