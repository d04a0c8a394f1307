package s3

import (
	"cmp"
	"encoding/base64"
	"encoding/xml"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/access"
	"tiercel/cluster/dates"
	"tiercel/cluster/model"
	"tiercel/httpapi/s3/s3err"
	"tiercel/httpapi/s3/storageclass"
	"tiercel/messages"
)

// listing has what all listings of a bucket share: their parameters, and the elements that repeat them.
type listing struct {
	Prefix         string
	Delimiter      string `xml:",omitempty"`
	EncodingType   string `xml:",omitempty"`
	IsTruncated    bool
	CommonPrefixes []struct{ Prefix string }

	prefix, delimiter string // not encoded
	most              int
}

func (r *request) newListing(sizeParam string) (l listing, err error) {
	l = listing{prefix: r.param("prefix"), delimiter: r.param("delimiter"), EncodingType: r.param("encoding-type")}
	if l.EncodingType != "" && l.EncodingType != "url" {
		return l, s3err.InvalidArgument("encoding-type", l.EncodingType, "Invalid Encoding Method specified in Request")
	}
	l.Prefix = l.encode(l.prefix)
	l.Delimiter = l.encode(l.delimiter)
	l.most, err = r.pageSize(sizeParam)
	return l, err
}

// encode escapes a key if the request asks for it. XML cannot carry every character of a key.
func (l *listing) encode(key string) string {
	if l.EncodingType == "" {
		return key
	}
	return strings.ReplaceAll(strings.ReplaceAll(url.QueryEscape(key), "+", "%20"), "%2F", "/")
}

func (l *listing) addPrefix(prefix string) {
	l.CommonPrefixes = append(l.CommonPrefixes, struct{ Prefix string }{l.encode(prefix)})
}

// objectEntry is an object, a version or a delete marker in a listing. XMLName says which.
type objectEntry struct {
	XMLName           xml.Name
	Key               string
	VersionId         string `xml:",omitempty"`
	IsLatest          *bool  `xml:",omitempty"`
	LastModified      string
	ETag              string  `xml:",omitempty"`
	ChecksumAlgorithm string  `xml:",omitempty"`
	ChecksumType      string  `xml:",omitempty"`
	Size              *uint64 `xml:",omitempty"`
	StorageClass      string  `xml:",omitempty"`
	Owner             *owner  `xml:",omitempty"`
}

// page is one page of a bucket.
type page struct {
	Name    string
	MaxKeys int
	listing
	Entries []objectEntry

	next   string // the last key or common prefix, if there are more
	nextID uint64 // the version of that key, or 0
}

// list reads one page, in the order of keys. It begins after a key or a common prefix, or after one version of a key.
func (r *request) list(of messages.List_Of, after, afterVersion string, withOwner bool) (p page, err error) {
	if p.listing, err = r.newListing("max-keys"); err != nil {
		return p, err
	}
	if !utf8.ValidString(after) || !utf8.ValidString(p.delimiter) {
		return p, s3err.InvalidArgument("marker", after, "the marker or the delimiter is not valid UTF-8")
	}
	req := &messages.List{
		Prefix: prefixOf(r.bucket, r.prefix), Delimiter: p.delimiter, After: prefixOf(r.bucket, after),
		Limit: uint32(p.most), Of: of, DirectoryFile: directoryFile,
	}
	p.Name = r.bucket
	p.MaxKeys = p.most
	// No key has the reserved directory in it, or a prefix that no path can have. Such a listing is empty, not invalid.
	if p.most == 0 || hasReservedDirectory(p.prefix) || model.CheckStoredPrefix(req.Prefix) != nil {
		return p, nil //nolint:nilerr // no key can match
	}
	var reply *messages.ListReply
	if r.address != nil {
		reply, err = r.listRelease(req, &p.listing, after)
	} else if req.AfterVersion, err = r.resumeBelow(&p.listing, after, afterVersion); err == nil {
		reply, err = r.matchingEntries(req)
	}
	if err != nil {
		return p, err
	}
	if p.IsTruncated = reply.Next != ""; p.IsTruncated {
		p.next = r.address.show(access.KeyOf(r.bucket, reply.Next))
	}
	for _, file := range reply.Files {
		key := r.address.show(access.KeyOf(r.bucket, file.Path))
		// The versions of a key come newest first, so this ends with the last one on the page.
		if key == p.next {
			p.nextID = file.Row.VersionID()
		}
		p.Entries = append(p.Entries, r.entryOf(p.encode(key), file, of, withOwner))
	}
	for _, dir := range reply.Prefixes {
		p.addPrefix(r.address.show(access.KeyOf(r.bucket, dir)))
	}
	return p, nil
}

// matchingEntries is visibleEntries without the paths below emptySegment that a prefix such as "." also finds. Their
// keys do not have the prefix, so their names must affect neither the marker nor the length of a page. It leaves out
// r.hidden in the same way.
func (r *request) matchingEntries(req *messages.List) (*messages.ListReply, error) {
	dir := req.Prefix[:strings.LastIndexByte(req.Prefix, '/')+1]
	// gap is the directory to leave out. If the prefix can match it, the page is made of two listings: head has the
	// entries before the gap, and tail those after it.
	gap := cmp.Or(r.hidden, dir+emptySegment+"/")
	// A prefix that ends with "/" rightly includes all that is below it. Any other matters only if it matches the gap.
	if req.Prefix == dir || !strings.HasPrefix(gap, req.Prefix) {
		return r.visibleEntries(req)
	}
	head := &messages.ListReply{}
	rest := proto.CloneOf(req)
	if req.After < gap {
		var err error
		// A page that ends before the gap is complete as it is.
		if head, err = r.visibleEntries(req); err != nil || (head.Next != "" && head.Next < gap) {
			return head, err
		}
		head.Files = slices.DeleteFunc(head.Files, func(f *messages.ListedFile) bool { return f.Path >= gap })
		head.Prefixes = slices.DeleteFunc(head.Prefixes, func(prefix string) bool { return prefix >= gap })
	}
	rest.Limit -= uint32(len(head.Files) + len(head.Prefixes))
	if rest.Limit == 0 {
		// The page is full, and the catalog's marker lies beyond its last entry, because the catalog has skipped
		// deleted keys. The marker must not show a path in the gap.
		if head.Next != "" {
			head.Next = lastEntry(head)
		}
		return head, nil
	}
	// end sorts after every path in the gap.
	if end := gap + strings.Repeat(string(utf8.MaxRune), model.MaxStoredPathBytes/utf8.UTFMax); req.After < end {
		// Continue after all paths of the gap, and after their common prefix.
		rest.After = end
		rest.AfterVersion = 0
	}
	tail, err := r.visibleEntries(rest)
	if err == nil {
		tail.Files = append(head.Files, tail.Files...)
		tail.Prefixes = append(head.Prefixes, tail.Prefixes...)
	}
	return tail, err
}

// lastEntry returns the highest path or common prefix of a page.
func lastEntry(page *messages.ListReply) (last string) {
	for _, file := range page.Files {
		last = max(last, file.Path)
	}
	for _, prefix := range page.Prefixes {
		last = max(last, prefix)
	}
	return last
}

// visibleEntries is entries without what the caller may not list.
func (r *request) visibleEntries(req *messages.List) (*messages.ListReply, error) {
	entries := r.entries
	if r.address != nil {
		entries = r.releasedEntries
	}
	if r.visible == nil {
		return entries(req)
	}
	return access.ListWithin(entries, req, r.visible)
}

// isVisible reports whether a listing may show a path.
func (r *request) isVisible(path string) bool {
	return r.visible == nil ||
		slices.ContainsFunc(r.visible, func(part string) bool { return model.Grant{Prefix: part}.Covers(path) })
}

func (r *request) entryOf(key string, file *messages.ListedFile, of messages.List_Of, withOwner bool) objectEntry {
	row := file.Row
	if r.address != nil {
		row = dates.Through(r.address.Release.GetRefDate(), row)
	}
	e := objectEntry{XMLName: xml.Name{Local: "Contents"}, Key: key, LastModified: timestamp(dates.Listed(row))}
	if withOwner {
		e.Owner = r.owner()
	}
	if of == messages.List_VERSIONS {
		e.XMLName.Local = "Version"
		e.VersionId = versionName(row)
		// A release has exactly one version of each key.
		e.IsLatest = new(file.Newest || r.address != nil)
	}
	if row.DeleteMarker {
		e.XMLName.Local = "DeleteMarker"
		return e
	}
	stored := storedSum(row)
	e.ETag = etagOf(row)
	e.Size = &row.SizeBytes
	e.StorageClass = storageclass.Of(row.Tier)
	e.ChecksumAlgorithm = stored.algorithm.Upper()
	e.ChecksumType = stored.kind()
	return e
}

// resumeBelow returns List.after_version for the markers of a listing: the page begins with the versions of the
// marker's key that have a lower id. 0 skips that key and its whole common prefix. 1 skips only the key, because no
// version has a lower id.
func (r *request) resumeBelow(l *listing, after, afterVersion string) (uint64, error) {
	if afterVersion == "" {
		_, rest, grouped := strings.Cut(strings.TrimPrefix(after, l.prefix), l.delimiter)
		if grouped && rest != "" {
			return 1, nil // a key inside of a common prefix, which is listed if more keys follow
		}
		return 0, nil
	}
	if after == "" {
		return 0, s3err.InvalidArgument("version-id-marker", afterVersion, "version-id-marker needs a key-marker")
	}
	id, err := parseVersion(afterVersion)
	if id != model.NullVersion {
		return id, err
	}
	// "null" does not say where that version is among the others, so look up its id.
	row, err := r.stat(&object{bucket: r.bucket, key: after, version: nullVersion})
	if isNotFound(err) { // the client has deleted it since; repeating versions is better than missing some
		return model.NullVersion, nil
	}
	return row.VersionID(), err
}

// listObjects answers both versions of the listing. In version 1 the next page begins after a key.
func (r *request) listObjects() error {
	if r.param("list-type") == "2" {
		return r.listObjectsV2()
	}
	p, err := r.list(messages.List_FILES, r.param("marker"), "", true)
	if err != nil {
		return err
	}
	return r.reply("ListBucketResult", struct {
		Marker     string
		NextMarker string `xml:",omitempty"`
		page
	}{p.encode(r.param("marker")), p.encode(p.next), p})
}

func (r *request) listObjectsV2() error {
	var out struct {
		KeyCount                          int
		ContinuationToken                 *string `xml:",omitempty"`
		NextContinuationToken, StartAfter string  `xml:",omitempty"`
		page
	}
	root := "/" + r.bucket + "/"
	after := r.param("start-after")
	if token, sent := lookup(r.query, "continuation-token"); sent {
		// A token is the bucket and the last key in base64. At an address, "." and the id of the release follow.
		place, release, _ := strings.Cut(token, ".")
		last, err := base64.RawURLEncoding.DecodeString(place)
		key, ours := strings.CutPrefix(string(last), root)
		out.ContinuationToken = &token
		after = cmp.Or(key, after)
		if token != "" && (err != nil || !ours) {
			return s3err.InvalidArgument("continuation-token", token, "The continuation token provided is incorrect")
		}
		if token != "" && release != r.address.id() { // the pages would be of two releases, or end early
			return errNoRelease(r.param("prefix"))
		}
	}
	p, err := r.list(messages.List_FILES, after, "", strings.EqualFold(r.param("fetch-owner"), "true"))
	if err != nil {
		return err
	}
	out.page = p
	out.KeyCount = len(p.Entries) + len(p.CommonPrefixes)
	out.StartAfter = p.encode(r.param("start-after"))
	if p.IsTruncated {
		out.NextContinuationToken = base64.RawURLEncoding.EncodeToString([]byte(root + p.next))
		if r.address != nil {
			out.NextContinuationToken += "." + r.address.id()
		}
	}
	return r.reply("ListBucketResult", out)
}

// listVersions lists the versions and delete markers of a bucket, those of a key newest first.
func (r *request) listVersions() error {
	after := r.param("key-marker")
	afterVersion := r.param("version-id-marker")
	p, err := r.list(messages.List_VERSIONS, after, afterVersion, true)
	if err != nil {
		return err
	}
	nextID := ""
	if p.nextID != 0 { // a number also for the null version: it stays valid if that is deleted or replaced
		nextID = strconv.FormatUint(p.nextID, 10)
	}
	return r.reply("ListVersionsResult", struct {
		KeyMarker, VersionIdMarker         string
		NextKeyMarker, NextVersionIdMarker string `xml:",omitempty"`
		page
	}{p.encode(after), afterVersion, p.encode(p.next), nextID, p})
}
