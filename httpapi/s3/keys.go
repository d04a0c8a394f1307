package s3

import (
	"net/http"
	"net/url"
	"strings"

	"tiercel/cluster/access"
	"tiercel/cluster/dates"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/s3/s3err"
	"tiercel/internal/data/releases"
	"tiercel/messages"
)

// A key may have empty segments, which a path may not. These reserved names stand for them.
const (
	// directoryFile is the last segment of a key that ends with "/".
	directoryFile = model.DirectoryMarker
	// emptySegment is any other.
	emptySegment = access.EmptySegment
)

var errBucketName = s3err.New(http.StatusBadRequest, "InvalidBucketName", "The specified bucket is not valid.")

func errNoBucket(name string) error { return s3err.NoSuchBucket.With("BucketName", name) }

func errKeyTooLong(key string) error {
	return s3err.New(http.StatusBadRequest, "KeyTooLongError", "Your key is too long.").
		With("Size", len(key)).With("MaxSizeAllowed", model.MaxS3KeyBytes)
}

// prefixOf returns how the paths begin whose keys begin with a prefix.
func prefixOf(bucket, prefix string) string {
	path := "/" + bucket + "/" + prefix
	for strings.Contains(path, "//") { // twice at most
		path = strings.ReplaceAll(path, "//", "/"+emptySegment+"/")
	}
	return path
}

// hasReservedDirectory reports whether a key or a prefix has a directory with the name emptySegment.
func hasReservedDirectory(key string) bool {
	return strings.Contains(key, emptySegment) && strings.Contains("/"+key, "/"+emptySegment+"/")
}

// pathOf returns the path of an object.
func pathOf(bucket, key string) (string, error) {
	path := prefixOf(bucket, key)
	switch {
	case len(key) > model.MaxS3KeyBytes:
		return "", errKeyTooLong(key)
	case strings.HasSuffix(path, "/"+directoryFile) || hasReservedDirectory(key):
		return "", s3err.InvalidArgument("key", key,
			"the names %q and %q are reserved: they store the empty segments of keys", directoryFile, emptySegment)
	case strings.HasSuffix(path, "/"):
		path += directoryFile
	}
	return path, model.CheckStoredPath(path)
}

// policyKey returns the key or prefix that a policy sees. A staged file, which waits for the publish of a release, has
// the access rules of its destination: the path that it gets then.
func policyKey(bucket, key string) string {
	path := prefixOf(bucket, key)
	if destination := model.Destination(path); destination != path && model.IsBucketName(bucket) {
		return access.KeyOf(bucket, destination)
	}
	return key
}

// parseSource reads x-amz-copy-source. Only a "?" that is not escaped ends the key.
func parseSource(text string) (*object, error) {
	bad := func(what string) error {
		return s3err.InvalidArgument(fieldCopySource, text, "Invalid copy source %s", what)
	}
	escaped, version, versioned := strings.Cut(text, "?versionId=")
	path, badPath := url.QueryUnescape(escaped)
	version, badVersion := url.QueryUnescape(version)
	o := &object{version: version}
	o.bucket, o.key, _ = strings.Cut(strings.TrimPrefix(path, "/"), "/")
	switch {
	case badPath != nil || badVersion != nil:
		return nil, bad("encoding")
	case !model.IsBucketName(o.bucket):
		return nil, bad("bucket name")
	case o.key == "" || strings.Contains("/"+o.key+"/", "/./") || strings.Contains("/"+o.key+"/", "/../"):
		return nil, bad("object key")
	case versioned && version == "":
		return nil, errVersionID("")
	}
	return o, nil
}

// address is the address of a release in terms of keys. A request's keys are replaced by the real ones before it is
// authorized, so grants, policies and audit rules never see an address.
type address struct {
	*releases.Address
	shown, real string // such as "acme/llm@v2/" and "acme/llm/"
}

// show returns the key at the address for a real key. a may be nil.
func (a *address) show(key string) string {
	if a == nil || key == "" {
		return key
	}
	return a.shown + strings.TrimPrefix(key, a.real)
}

// id returns the id of the release, or "" if a is nil.
func (a *address) id() string {
	if a == nil {
		return ""
	}
	return a.Release.GetId()
}

func (r *request) releases() releases.Service {
	return releases.Service{Store: r.Store, Tenant: r.Tenant}
}

// addressPath returns the path that must be looked up to find the address of a key, or "" if it can have none.
func addressPath(bucket, key string) string {
	dir := key[:strings.LastIndexByte(key, '/')+1]
	// An address is a directory with "@" in its name. Look up the path through the last such directory, which includes
	// all others. A key without one needs no lookup.
	at := strings.LastIndexByte(dir, '@')
	if at < 0 || hasReservedDirectory(dir) {
		return ""
	}
	return prefixOf(bucket, dir[:at+strings.IndexByte(dir[at:], '/')+1])
}

// addressOf returns the address with which a key begins, or nil. The result does not change during a request.
func (r *request) addressOf(bucket, key string) (*address, error) {
	path := addressPath(bucket, key)
	if a, known := r.addresses[path]; known || path == "" {
		return a, nil
	}
	found, err := r.releases().AddressOf(r.ctx, path)
	if err != nil {
		return nil, err
	}
	return r.keepAddress(bucket, path, found), nil
}

// keepAddress records the address of a path for addressOf, and returns it in terms of keys. found may be nil.
func (r *request) keepAddress(bucket, path string, found *releases.Address) (a *address) {
	if found != nil {
		a = &address{found, access.KeyOf(bucket, found.Prefix()), access.KeyOf(bucket, found.Directory)}
	}
	if r.addresses == nil {
		r.addresses = map[string]*address{}
	}
	r.addresses[path] = a
	return a
}

// locate gives an object its real key if it is at an address.
func (r *request) locate(o *object) (err error) {
	if o.address, err = r.addressOf(o.bucket, o.key); o.address != nil {
		o.key = o.address.real + strings.TrimPrefix(o.key, o.address.shown)
	}
	return err
}

// locateTarget is locate for the object or the listing in the URL.
func (r *request) locateTarget() (err error) {
	switch r.op.name {
	// These keep their key. An upload may have begun before that key became an address, and must stay removable.
	case "AbortMultipartUpload", "ListParts":
	case "ListObjects", "ListObjectVersions":
		switch r.address, err = r.addressOf(r.bucket, r.prefix+"/"); { // its slash may be missing
		// An ordinary listing, or an error.
		case r.address == nil:
		case r.address.Unusable() && r.address.shown == r.prefix+"/":
			// The prefix is a name such as llm@main, without a slash, whose address can never serve a release. List the
			// plain files that begin with that name, but nothing below the address.
			r.hidden = r.address.Prefix()
			r.address = nil
		default:
			// Without its slash, the prefix is one byte shorter than the address.
			r.prefix = r.address.real + r.prefix[min(len(r.address.shown), len(r.prefix)):]
		}
	default:
		err = r.locate(r.object)
	}
	return err
}

// copySource returns the source of a copy, with its real key.
func (r *request) copySource() (*object, error) {
	o, err := parseSource(r.field(fieldCopySource))
	if err != nil {
		return nil, err
	}
	return o, r.locate(o)
}

// enter rejects an authorized write at an address, and holds the release for an authorized read. a may be nil.
func (r *request) enter(a *address, reading bool) error {
	switch {
	case a == nil:
		return nil
	case !reading:
		return s3err.New(http.StatusMethodNotAllowed, s3err.MethodNotAllowed.Code,
			"%s is the address of a release, which is read-only; write to %s and publish a new release, "+
				"or delete this one with 'tiercel release rm'", a.shown, a.real)
	case a.Ref == model.LatestRelease:
		return s3err.InvalidRequest("@latest could change between two requests, so it is no address; "+
			"use a name or an id that 'tiercel release ls %s' shows", a.Directory)
	}
	err := r.Leases.HoldAddress(r.ctx, r.releases(), a.Address)
	if releases.IsGone(err) {
		return errNoRelease(a.shown)
	}
	return err
}

func errNoRelease(key string) error {
	return s3err.New(http.StatusNotFound, s3err.NoSuchKey.Code,
		"the release at %s does not exist, or has been deleted or replaced; see 'tiercel release ls'", key)
}

// statReleased returns the row of an object at an address, and replaces its path with the stored one.
func (r *request) statReleased(o *object) (*messages.FileRow, error) {
	if release := o.address.Release; release != nil {
		o.path = releases.StoredPath(release, o.path)
		if len(o.path) <= model.MaxStoredPathBytes {
			row, err := r.statPath(o.path, o.version)
			return dates.Through(release.RefDate, row), err
		}
	}
	return nil, model.Errorf(model.CodeNotFound, "stat", "the release has no such file")
}

// listRelease returns a page of the release at the request's address, with real paths. after is a key as shown.
func (r *request) listRelease(req *messages.List, l *listing, after string) (page *messages.ListReply, err error) {
	a := r.address
	page = &messages.ListReply{}
	// A release has one version of each key, so a listing of versions also lists its files.
	req.Of = messages.List_FILES
	req.After = ""
	rest, inside := strings.CutPrefix(after, a.shown)
	if inside {
		req.After = prefixOf(r.bucket, a.real+rest)
	}
	switch {
	// The prefix is the address without its slash, so the delimiter groups the whole release into one common prefix.
	case len(l.prefix) < len(a.shown) && l.delimiter == "/":
		if after < a.shown {
			page.Prefixes = []string{a.Directory}
		}
	// Otherwise the marker is beyond all keys of the release, and the page is empty.
	case inside || after < a.shown:
		if page, err = r.matchingEntries(req); err != nil {
			return nil, err
		}
	}
	r.describeRelease()
	return page, nil
}

// releasedEntries is entries for a listing at an address.
func (r *request) releasedEntries(req *messages.List) (*messages.ListReply, error) {
	return r.releases().ListFiles(r.ctx, r.address.Release, req)
}

// describeRelease sets the headers of a successful read at an address.
func (r *request) describeRelease() {
	if a := r.address; a != nil {
		r.setHeader(api.HeaderRelease, a.Release.Name)
		r.setHeader(api.HeaderReleaseID, a.Release.Id)
		r.setHeader("Cache-Control", releases.CacheControl(a.Release, a.Ref, r.Who != nil))
	}
}
