package s3

import (
	"bytes"
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/md5"
	"crypto/sha1"
	"encoding/base64"
	"encoding/xml"
	"fmt"
	"io"
	"log/slog"
	"mime/multipart"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"tiercel/cluster/access/policy"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/pipeline"
	"tiercel/httpapi/s3/sts"
	"tiercel/messages"
)

// namedKeys has keys whose access key is the name of their principal, unless that has one.
type namedKeys map[string]model.Principal

func (k namedKeys) Key(access string, _ time.Time) (string, *model.Principal, error) {
	if access == "unleased" {
		return "", nil, model.Errorf(model.CodeUnavailable, "authenticate", "the lease has ended")
	}
	who, known := k[access]
	if !known {
		return "", nil, model.Errorf(model.CodeUnauthenticated, "authenticate", "unknown")
	}
	who.Name = cmp.Or(who.Name, access)
	return "secret", &who, nil
}

func (k namedKeys) HasPrincipal(tenant, name string) bool {
	for _, who := range k {
		if who.Name == name && cmp.Or(who.Tenant, model.DefaultTenant) == tenant {
			return true
		}
	}
	return false
}

// site is the handler of one node, called without a network. The default tenant and acme each have a bucket "pail" with
// the objects open/a and shut/a.
type site struct {
	t       *testing.T
	store   *rowStore
	server  *Server
	keys    namedKeys
	front   *front // of the last request
	from    net.IP // of the client
	refused []string
	audited chan api.AuditRecord // the first hundred
}

func newSite(t *testing.T) *site {
	s := siteOf(t, &rowStore{rows: map[string]*messages.FileRow{}})
	for _, key := range []string{"writer", "acme"} {
		for _, path := range []string{"", "/open/a", "/shut/a"} {
			s.want("", key, "PUT /pail"+path, "")
		}
	}
	return s
}

func siteOf(t *testing.T, store *rowStore) *site {
	s := &site{t: t, store: store, from: net.IPv4(10, 1, 2, 3), audited: make(chan api.AuditRecord, 100)}
	s.keys = namedKeys{
		"admin": {Role: model.RoleAdmin}, "writer": {Role: model.RoleReadWrite}, "reader": {Role: model.RoleReadOnly},
		"acme": {Role: model.RoleReadWrite, Tenant: "acme"},
	}
	s.server = New(Config{
		Store: store, Log: slog.New(slog.DiscardHandler), Domain: "s3.example",
		Keys: s.keys, Sessions: &sts.Sessions{},
		Refused: func(who *model.Principal, a api.AuditRecord) {
			s.refused = append(s.refused, cmp.Or(who, &model.Principal{}).Name+" "+a.Subject)
		},
		Audit: func(who *model.Principal, a api.AuditRecord) {
			a.Name = cmp.Or(who, &model.Principal{}).Name
			select {
			case s.audited <- a:
			default:
			}
		},
	})
	return s
}

// request makes a request from a line such as "GET /pail" or "GET host/key". It is unsigned if key is empty.
func (s *site) request(key, line, body string, headers ...string) *http.Request {
	method, target, _ := strings.Cut(line, " ")
	if target[0] == '/' {
		target = "node" + target
	}
	req, err := http.NewRequest(method, "http://"+target, strings.NewReader(body))
	require.NoError(s.t, err)
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		req.Header.Set(name, value)
	}
	if key != "" {
		sum := md5.Sum([]byte(body))
		req.Header.Set("Content-MD5", base64.StdEncoding.EncodeToString(sum[:]))
		s.sign(req, key, Region, time.Now())
	}
	return req
}

func signer() *v4.Signer {
	return v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true })
}

func (s *site) sign(req *http.Request, key, region string, at time.Time) *http.Request {
	req.Header.Set("X-Amz-Content-Sha256", unsignedPayload)
	keys := aws.Credentials{AccessKeyID: key, SecretAccessKey: "secret"}
	require.NoError(s.t, signer().SignHTTP(s.t.Context(), keys, req, unsignedPayload, "s3", region, at))
	return req
}

// presigned returns a line with the signature in its query.
func (s *site) presigned(key, line string) string {
	joint := "?"
	if strings.Contains(line, "?") {
		joint = "&"
	}
	req, keys := s.request("", line+joint+"X-Amz-Expires=3600", ""), aws.Credentials{
		AccessKeyID: key, SecretAccessKey: "secret",
	}
	url, _, err := signer().PresignHTTP(s.t.Context(), keys, req, unsignedPayload, "s3", Region, time.Now())
	require.NoError(s.t, err)
	return req.Method + " " + strings.TrimPrefix(url, "http://")
}

// front is the server's side of a request.
type front struct {
	body     io.Reader
	caller   pipeline.Caller
	reserved int64
	response *fasthttp.Response
	run      func(pipeline.Stream) error // of Subscribe
}

func (*front) ID() string               { return "id-1" }
func (*front) Context() context.Context { return context.Background() }
func (f *front) Body() io.Reader        { return f.body }

func (f *front) Admit(c pipeline.Caller) error {
	f.caller = c
	return nil
}

func (f *front) Reserve(bytes int64) error {
	f.reserved += bytes
	return nil
}

func (f *front) Send(content io.ReadCloser, length int64) error {
	body, err := io.ReadAll(io.LimitReader(content, length))
	f.response.SetBody(body)
	return cmp.Or(err, content.Close())
}

func (f *front) Subscribe(run func(pipeline.Stream) error) error {
	f.run = run
	return nil
}

// send returns the response to a request, and the code of its error or "".
func (s *site) send(req *http.Request) (response *fasthttp.Response, code string) {
	ctx := &fasthttp.RequestCtx{}
	conn, _ := net.Pipe()
	ctx.Init2(conn, nil, false)
	ctx.SetRemoteAddr(&net.TCPAddr{IP: s.from})
	ctx.Request.Header.SetMethod(req.Method)
	ctx.Request.Header.SetHost(req.Host)
	ctx.Request.Header.SetRequestURI(cmp.Or(req.RequestURI, req.URL.RequestURI()))
	for name := range req.Header {
		ctx.Request.Header.Set(name, req.Header.Get(name))
	}
	ctx.Request.Header.SetContentLength(int(req.ContentLength))
	s.front = &front{body: req.Body, response: &ctx.Response}
	s.server.Serve(ctx, s.front)
	var failed struct{ Code string }
	if ctx.Response.StatusCode() >= 400 {
		require.NoError(s.t, xml.Unmarshal(ctx.Response.Body(), &failed))
	}
	return &ctx.Response, failed.Code
}

// answers sends a request and requires an error code, or success for "".
func (s *site) answers(code string, req *http.Request) *fasthttp.Response {
	s.t.Helper()
	response, got := s.send(req)
	require.Equal(s.t, code, got, "%s %s: %s", req.Method, req.URL, response.Body())
	return response
}

const (
	unsignedPayload = "UNSIGNED-PAYLOAD"
	allow, deny     = policy.Allow, policy.Deny
)

// want makes and sends a request, and returns the body of the response.
func (s *site) want(code, key, line, body string, headers ...string) string {
	s.t.Helper()
	return string(s.answers(code, s.request(key, line, body, headers...)).Body())
}

// formOf returns the body and the header of an HTML form with a file.
func formOf(fields map[string]string) (body, header string) {
	var out bytes.Buffer
	w := multipart.NewWriter(&out)
	for name, value := range fields {
		w.WriteField(name, value)
	}
	file, _ := w.CreateFormFile("file", "a")
	file.Write([]byte("content"))
	w.Close()
	return out.String(), "Content-Type: " + w.FormDataContentType()
}

// says returns a statement about the bucket "pail".
func says(e policy.Effect, principal, action, path string, more ...string) string {
	return fmt.Sprintf(`{"Effect":%q,"Principal":{"AWS":%q},"Action":"s3:%s","Resource":"arn:aws:s3:::pail%s"%s}`,
		e, principal, action, path, strings.Join(append([]string{""}, more...), ","))
}

func policyText(statements ...string) string {
	return `{"Version":"2012-10-17","Statement":[` + strings.Join(statements, ",") + `]}`
}

func (s *site) setPolicy(statements ...string) {
	s.t.Helper()
	s.want("", "admin", "PUT /pail?policy", policyText(statements...))
}

// signedForm returns the body and the header of a form that the key "writer" has signed with Signature Version 2.
func signedForm(fields map[string]string) (body, header string) {
	conditions := `{"bucket":"pail"}`
	for name, value := range fields {
		conditions += fmt.Sprintf(`,{%q:%q}`, name, value)
	}
	text := base64.StdEncoding.EncodeToString(fmt.Appendf(nil, `{"expiration":%q,"conditions":[%s]}`,
		timestamp(time.Now().Add(time.Hour)), conditions))
	h := hmac.New(sha1.New, []byte("secret"))
	h.Write([]byte(text))
	fields["AWSAccessKeyId"], fields["policy"] = "writer", text
	fields["signature"] = base64.StdEncoding.EncodeToString(h.Sum(nil))
	return formOf(fields)
}
