package s3

import (
	"bytes"
	"cmp"
	"context"
	"encoding/xml"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/access/policy"
	"tiercel/cluster/dates"
	"tiercel/cluster/model"
	"tiercel/httpapi/pipeline"
	"tiercel/httpapi/s3/form"
	"tiercel/httpapi/s3/s3err"
	"tiercel/httpapi/s3/signature"
	"tiercel/httpapi/s3/sse"
	"tiercel/messages"
	"tiercel/messages/decode"
)

const (
	// paramTenant names the tenant of a request that has no key.
	paramTenant     = "tenant"
	paramEvents     = "events"
	fieldCopySource = "x-amz-copy-source"
)

// request is a parsed request. Its strings are copies, so they may outlive it.
type request struct {
	*Server
	http  *fasthttp.RequestCtx
	front pipeline.Request
	ctx   context.Context

	method     string
	*object            // in the URL, or in a form
	source     *object // of a copy, or nil
	query      []signature.Param
	amz        []signature.Param // x-amz-* headers and parameters, or fields of a form, by lower-case name
	wire       signature.Request
	candidates map[selector]*operation
	op         *operation

	prefix    string              // of a listing; at an address, the real one
	hidden    string              // the path of an address that a plain listing leaves out
	addresses map[string]*address // results of addressOf

	form            *form.Form        // nil unless the body is one
	signed          *signature.Signed // nil without credentials
	pipeline.Caller                   // set by authenticate
	record          *record           // of the bucket, or nil if there is none
	recordKnown     bool
	session         *policy.Policy // Who.SessionPolicy, parsed
	visible         []string       // of a listing above the caller's grants, as from access.Readable; nil: everything

	sse      sse.Request // set by checkFields
	content  *content    // of a body that is streamed
	document []byte      // a body that is not

	space struct { // for the fields above, so that an ordinary request needs no allocation for them
		object     object
		query, amz [8]signature.Param
		headers    [16]signature.Param
	}
}

// requests holds unused requests. Allocating one costs a tenth of a small GET.
var requests = sync.Pool{New: func() any { return new(request) }}

func (s *Server) newRequest(ctx *fasthttp.RequestCtx, front pipeline.Request) *request {
	ctx.Response.Header.DisableNormalizing() // clients show the names of metadata as they arrive
	r := requests.Get().(*request)
	r.Server = s
	r.http = ctx
	r.front = front
	r.ctx = front.Context()
	r.method = string(ctx.Method())
	r.object = &r.space.object
	r.query = r.space.query[:0]
	r.amz = r.space.amz[:0]
	return r
}

// release clears r for reuse. Nothing that outlives the handler may refer to r.
func (r *request) release() {
	*r = request{}
	requests.Put(r)
}

var errInvalidURI = s3err.New(http.StatusBadRequest, "InvalidURI", "The specified URI couldn't be parsed.")

// parse reads the target and the headers, and finds the operation.
func (r *request) parse() error {
	if err := r.parseTarget(); err != nil {
		return err
	}
	r.prefix = r.param("prefix")
	r.collectFields()
	if err := r.route(); err != nil {
		return err
	}
	if r.op.versionAction != "" && r.key != "" {
		// A script sends an empty version for an unset variable. That must not delete the current version.
		if r.version = r.param("versionId"); r.version == "" && !reads(r.method) && r.hasParam("versionId") {
			return errVersionID("")
		}
	}
	return nil
}

// parseTarget finds the bucket, the key and the query. The signature is verified against the same values.
func (r *request) parseTarget() (err error) {
	head := &r.http.Request.Header
	headers := signature.AppendHeaders(r.space.headers[:0], head)
	target := string(head.RequestURI())
	// The host is always that of head.Host. Taking it from headers, which are copied already, saves an allocation.
	host, _ := lookup(headers, "host")
	if host != string(head.Host()) {
		host = string(head.Host())
	}
	if !strings.HasPrefix(target, "/") { // the absolute form, as sent to a proxy
		_, rest, _ := strings.Cut(target, "://")
		if target, _ = strings.CutPrefix(rest, host); host == "" || len(target) == len(rest) ||
			!strings.HasPrefix(target, "/") {
			return s3err.InvalidRequest("the request target must be a path, or a URL with the host of the Host header")
		}
	}
	rawPath, query, _ := strings.Cut(target, "?")
	path, err := unescape(rawPath, url.PathUnescape)
	if err != nil {
		return errInvalidURI
	}
	for query != "" {
		var pair string
		pair, query, _ = strings.Cut(query, "&")
		name, value, _ := strings.Cut(pair, "=")
		name, badName := unescape(name, queryUnescape)
		value, badValue := unescape(value, queryUnescape)
		if badName != nil || badValue != nil {
			return errInvalidURI
		}
		if pair != "" {
			r.query = append(r.query, signature.Param{Name: name, Value: value})
		}
	}
	r.wire = signature.Request{
		Method: r.method, Host: host, RawPath: rawPath, Path: path, HostBucket: hostBucket(host, r.Domain),
		Query: r.query, Header: head, Headers: headers,
	}
	r.bucket = r.wire.HostBucket
	r.key = path[1:]
	if r.bucket == "" {
		r.bucket, r.key, _ = strings.Cut(path[1:], "/")
	}
	if (r.bucket != "" || r.key != "") && !model.IsBucketName(r.bucket) {
		return errBucketName.With("BucketName", r.bucket)
	}
	return nil
}

// unescape calls decode, which is slow, only if text may have an escape.
func unescape(text string, decode func(string) (string, error)) (string, error) {
	if strings.IndexByte(text, '%') < 0 && strings.IndexByte(text, '+') < 0 {
		return text, nil
	}
	return decode(text)
}

// queryUnescape is url.QueryUnescape, with a shortcut for the credential that each presigned URL has.
func queryUnescape(text string) (string, error) {
	out := make([]byte, 0, 128)
	for part := range strings.SplitSeq(text, "%2F") {
		if strings.IndexByte(part, '%') >= 0 || strings.IndexByte(part, '+') >= 0 {
			return url.QueryUnescape(text)
		}
		out = append(append(out, part...), '/')
	}
	return string(out[:len(out)-1]), nil
}

// hostBucket returns the bucket that a host names, or "".
func hostBucket(host, domain string) string {
	if domain == "" {
		return ""
	}
	name, _, _ := strings.Cut(host, ":")
	domain, _, _ = strings.Cut(domain, ":")
	if bucket, found := strings.CutSuffix(name, "."+domain); found {
		return bucket
	}
	return ""
}

func isAmz(name string) bool {
	return len(name) > len("x-amz-") && name[1] == '-' &&
		(name[:6] == "x-amz-" || name[:6] == "X-Amz-" || strings.EqualFold(name[:6], "x-amz-"))
}

// collectFields gathers the x-amz-* headers, and the parameters that a presigned URL has in their place. A signature
// covers all of them. The signature of a form covers none, so a form uses only its own fields.
func (r *request) collectFields() {
	// A POST to a bucket is a form, unless it is DeleteObjects.
	if r.method == http.MethodPost && r.key == "" && !r.hasParam("delete") {
		return
	}
	for _, h := range r.wire.Headers {
		if !isAmz(h.Name) {
			continue
		}
		if i := indexOf(r.amz, h.Name); i >= 0 {
			r.amz[i].Value += "," + h.Value
		} else {
			r.amz = append(r.amz, h)
		}
	}
	for _, p := range r.query {
		if isAmz(p.Name) && !signature.IsParam(p.Name) {
			if p.Name = strings.ToLower(p.Name); indexOf(r.amz, p.Name) < 0 {
				r.amz = append(r.amz, p)
			}
		}
	}
}

func indexOf(params []signature.Param, name string) int {
	return slices.IndexFunc(params, func(p signature.Param) bool { return p.Name == name })
}

func lookup(params []signature.Param, name string) (value string, found bool) {
	if i := indexOf(params, name); i >= 0 {
		return params[i].Value, true
	}
	return "", false
}

// lookupField returns a header by its lower-case name, or the field that stands for it in a form.
func (r *request) lookupField(name string) (value string, found bool) {
	switch {
	case isAmz(name):
		return lookup(r.amz, name)
	case r.form != nil:
		value, found = r.form.Fields[name]
		return value, found
	}
	return lookup(r.wire.Headers, name)
}

func (r *request) field(name string) string {
	value, _ := r.lookupField(name)
	return value
}

func (r *request) param(name string) string {
	value, _ := lookup(r.query, name)
	return value
}

func (r *request) hasParam(name string) bool { return indexOf(r.query, name) >= 0 }

// maxListed limits the entries of one page of any listing.
const maxListed = 1000

// count returns the value of a parameter or header that is a count, or `unset` if the text is empty.
func count(name, text string, unset int) (int, error) {
	n, err := strconv.ParseInt(cmp.Or(text, strconv.Itoa(unset)), 10, 32)
	switch {
	case err != nil:
		return 0, s3err.InvalidArgument(name, text, "Provided %s not an integer or within integer range", text)
	case n < 0:
		return 0, s3err.InvalidArgument(name, text, "Argument %s must be an integer between 0 and 2147483647", text)
	}
	return int(n), nil
}

// pageSize returns the value of a parameter such as max-keys, at most maxListed.
func (r *request) pageSize(name string) (int, error) {
	n, err := count(name, r.param(name), maxListed)
	return min(n, maxListed), err
}

const namespace = "http://s3.amazonaws.com/doc/2006-03-01/"

// decode reads the body, an XML document whose root has this name.
func (r *request) decode(root string, into any) error { return decodeXML(r.document, root, into) }

// xmlLimits keeps the decoded form of a document from being many times its size.
var xmlLimits = decode.Limits{Depth: 16, Items: 16_000}

func decodeXML(text []byte, root string, into any) error {
	limits := xmlLimits
	if root == "CompleteMultipartUpload" {
		// It lists up to maxParts parts, with several elements for each.
		limits.Items = 6 * maxParts
	}
	d, err := limits.XMLDecoder(text)
	if err != nil {
		return s3err.MalformedXML
	}
	for {
		token, err := d.Token()
		start, isRoot := token.(xml.StartElement)
		if err != nil || (isRoot && (start.Name.Local != root || d.DecodeElement(into, &start) != nil)) {
			return s3err.MalformedXML
		}
		if isRoot {
			return nil
		}
	}
}

// reply responds with an XML document.
func (r *request) reply(root string, value any) error {
	text, err := encodeXML(root, value)
	if err != nil {
		return err
	}
	return r.replyRaw("application/xml", text)
}

// encodeXML writes the namespace as a plain attribute. As a part of the name, encoding/xml would cancel it in children.
func encodeXML(root string, value any) ([]byte, error) {
	text := bytes.NewBufferString(xml.Header)
	start := xml.StartElement{Name: xml.Name{Local: root}}
	start.Attr = []xml.Attr{{Name: xml.Name{Local: "xmlns"}, Value: namespace}}
	err := xml.NewEncoder(text).EncodeElement(value, start)
	return text.Bytes(), err
}

func (r *request) replyRaw(contentType string, body []byte) error {
	r.http.SetContentType(contentType)
	r.http.Response.SetBodyRaw(body)
	return nil
}

// noContent responds with 204 if err is nil, and returns err.
func (r *request) noContent(err error) error {
	if err == nil {
		r.http.SetStatusCode(http.StatusNoContent)
	}
	return err
}

// setHeader sets a header of the response, unless the value is empty.
func (r *request) setHeader(name, value string) {
	if value != "" { // no client chooses name, so it need not be cleaned
		r.http.Response.Header.SetCanonical([]byte(name), []byte(value))
	}
}

// owner is the owner of a bucket, an object or an upload: always the tenant.
type owner struct{ ID, DisplayName string }

func (r *request) owner() *owner { return &owner{r.Tenant, r.Tenant} }

// modified returns the date that responses show for a row. Conditions must be evaluated by package dates instead.
func modified(row *messages.FileRow) time.Time { return dates.Of(row).Shown(time.Now()) }

// timestamp formats a time for XML.
func timestamp(at time.Time) string { return at.UTC().Format("2006-01-02T15:04:05.000Z") }
