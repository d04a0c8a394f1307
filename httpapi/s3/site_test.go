package s3

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"encoding/xml"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"mime/multipart"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// rowStore keeps the rows of files by tenant and path, and no content.
type rowStore struct {
	Store
	mu            sync.Mutex
	rows          map[string]*messages.FileRow
	rules         []*messages.LifecycleRule // of all tenants
	writes, lists uint64
	afterList     func() // called once, between the next list and its reply
}

func (s *rowStore) Put(_ context.Context, req *model.PutRequest) (*messages.PutReply, error) {
	if _, err := io.Copy(io.Discard, req.Body); err != nil {
		return nil, err
	}
	old := s.rows[req.Tenant+req.Path]
	if req.MustNotExist && old != nil || req.IfMatch && !slices.Contains(req.Versions, old.GetVersion()) {
		return nil, model.Errorf(model.CodePreconditionFailed, "put", "another version")
	}
	s.writes++
	row := &messages.FileRow{Version: s.writes, Meta: req.Meta, ModifiedUnixMs: int64(s.writes) * 1000}
	if req.Late != nil {
		row.Meta = with(row.Meta, req.Late())
	}
	s.rows[req.Tenant+req.Path] = row
	return &messages.PutReply{Row: row}, nil
}

func (s *rowStore) StatVersion(_ context.Context, tenant, path string, _ uint64, _ bool) (*messages.StatReply, error) {
	if row := s.rows[tenant+path]; row != nil {
		return &messages.StatReply{Row: row}, nil
	}
	return nil, model.Errorf(model.CodeNotFound, "stat", "no such file")
}

func (*rowStore) Content(context.Context, string, string, *messages.FileRow, uint64, uint64) (io.ReadCloser, error) {
	return io.NopCloser(strings.NewReader("")), nil
}

func (s *rowStore) Delete(
	_ context.Context, tenant, path string, _ *messages.Conditions,
) (*messages.CommandResult, error) {
	s.mu.Lock() // only DeleteObjects calls the store from several goroutines
	defer s.mu.Unlock()
	s.writes++
	delete(s.rows, tenant+path)
	return &messages.CommandResult{}, nil
}

func (s *rowStore) List(_ context.Context, req *messages.List) (*messages.ListReply, error) {
	s.mu.Lock()
	s.lists++
	reply := &messages.ListReply{}
	for _, name := range slices.Sorted(maps.Keys(s.rows)) {
		if strings.HasPrefix(name, req.Tenant+req.Prefix) {
			reply.Files = append(reply.Files, &messages.ListedFile{Path: name[len(req.Tenant):], Row: s.rows[name]})
		}
	}
	s.mu.Unlock()
	if then := s.afterList; then != nil {
		s.afterList = nil
		then()
	}
	return reply, nil
}

// namedKeys has keys whose access key is their name.
type namedKeys map[string]model.Principal

func (k namedKeys) Key(access string, now time.Time) (string, *model.Principal, error) {
	who, known := k[access]
	if !known {
		return nobody{}.Key(access, now)
	}
	who.Name = access
	return "secret", &who, nil
}

// site is the handler of one node, called without a network. The default tenant and acme each have a bucket "pail" with
// the objects open/a and shut/a.
type site struct {
	t       *testing.T
	store   *rowStore
	handler fasthttp.RequestHandler
	refused []string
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
	s := &site{t: t, store: store}
	var err error
	s.handler, err = New(Config{
		Store: store, Log: slog.New(slog.DiscardHandler), Domain: "s3.example",
		Keys: namedKeys{
			"admin": {Role: model.RoleAdmin}, "writer": {Role: model.RoleReadWrite},
			"reader": {Role: model.RoleReadOnly},
			"acme":   {Role: model.RoleReadWrite, Tenant: "acme"},
		},
		Refused: func(name, _, path, _, _ string) { s.refused = append(s.refused, name+" "+path) },
	})
	require.NoError(t, err)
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
	req, keys := s.request("", line+"?X-Amz-Expires=3600", ""), aws.Credentials{
		AccessKeyID: key, SecretAccessKey: "secret",
	}
	url, _, err := signer().PresignHTTP(s.t.Context(), keys, req, unsignedPayload, "s3", Region, time.Now())
	require.NoError(s.t, err)
	return req.Method + " " + strings.TrimPrefix(url, "http://")
}

// answers sends a request and requires an error code, or success for "".
func (s *site) answers(code string, req *http.Request) *fasthttp.Response {
	s.t.Helper()
	ctx := &fasthttp.RequestCtx{}
	conn, _ := net.Pipe()
	ctx.Init2(conn, nil, false)
	ctx.SetRemoteAddr(&net.TCPAddr{IP: net.IPv4(10, 1, 2, 3)})
	ctx.Request.Header.SetMethod(req.Method)
	ctx.Request.Header.SetHost(req.Host)
	ctx.Request.SetRequestURI(req.URL.RequestURI())
	for name := range req.Header {
		ctx.Request.Header.Set(name, req.Header.Get(name))
	}
	ctx.Request.SetBodyStream(req.Body, int(req.ContentLength))
	s.handler(ctx)
	var failed struct{ Code string }
	if ctx.Response.StatusCode() >= 300 {
		require.NoError(s.t, xml.Unmarshal(ctx.Response.Body(), &failed))
	}
	require.Equal(s.t, code, failed.Code, "%s %s: %s", req.Method, req.URL, ctx.Response.Body())
	return &ctx.Response
}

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
func says(e effect, principal, action, path string, more ...string) string {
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
