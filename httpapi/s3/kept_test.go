package s3

import (
	"context"
	"io"
	"log/slog"
	"math"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"
	"github.com/valyala/fasthttp/fasthttputil"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// keeping is a store that still holds a write when its request has ended, as one does whose log is slow.
type keeping struct {
	Store
	puts []*model.PutRequest
}

func (*keeping) Stat(context.Context, string, string, bool) (*messages.StatReply, error) {
	return &messages.StatReply{Row: &messages.FileRow{Version: 1}}, nil
}

func (*keeping) List(_ context.Context, req *messages.List) (*messages.ListReply, error) {
	return &messages.ListReply{
		Files: []*messages.ListedFile{{Path: req.Prefix, Row: &messages.FileRow{Version: 1}}},
	}, nil
}

func (k *keeping) Put(_ context.Context, req *model.PutRequest) (*messages.PutReply, error) {
	k.puts = append(k.puts, req)
	_, err := io.Copy(io.Discard, req.Body)
	return &messages.PutReply{Row: &messages.FileRow{Version: 2}}, err
}

// oneKey lets one key in, which may write or not.
type oneKey struct{ role model.Role }

func (k *oneKey) Key(string, time.Time) (string, *model.Principal, error) {
	return "secret", &model.Principal{Name: "test", Role: k.role, Tenant: "acme"}, nil
}

// The library hands out strings that lie in the buffers of a request.
func TestWhatAWriteAndARefusalSayStaysAfterTheRequest(t *testing.T) {
	store, key, refused := &keeping{}, &oneKey{model.RoleReadWrite}, []string(nil)
	handler, err := New(Config{
		Store: store, Keys: key, Log: slog.New(slog.DiscardHandler),
		Refused: func(_, _, path, _, _ string) { refused = append(refused, path) },
	})
	require.NoError(t, err)
	ln := fasthttputil.NewInmemoryListener()
	go func() {
		// ends with ln
		_ = (&fasthttp.Server{Handler: handler, StreamRequestBody: true, MaxRequestBodySize: math.MaxInt}).Serve(ln)
	}()
	t.Cleanup(func() { _ = ln.Close() })
	client := s3.New(s3.Options{
		BaseEndpoint: aws.String("http://node"), Region: Region, UsePathStyle: true,
		Credentials: credentials.NewStaticCredentialsProvider("key", "secret", ""),
		HTTPClient: &http.Client{
			Transport: &http.Transport{
				DialContext: func(context.Context, string, string) (net.Conn, error) { return ln.Dial() },
			},
		},
	})
	put := func(name string) error {
		_, err := client.PutObject(t.Context(), &s3.PutObjectInput{
			Bucket: aws.String("bucket"), Key: &name, Body: strings.NewReader("x"),
			ContentType: aws.String("text/" + name), CacheControl: aws.String("max-age=" + name),
		})
		return err
	}
	names := []string{"1111", "2222", "3333"}
	for _, name := range names {
		require.NoError(t, put(name))
	}
	key.role = model.RoleReadOnly
	for _, name := range names {
		require.Error(t, put(name))
	}
	require.Len(t, store.puts, len(names))
	for i, name := range names {
		assert.Equal(t, []string{"/bucket/" + name, "text/" + name, "max-age=" + name},
			[]string{store.puts[i].Path, store.puts[i].ContentType, store.puts[i].Meta[":cache-control"]})
	}
	assert.Equal(t, []string{"/bucket/1111", "/bucket/2222", "/bucket/3333"}, refused)
}
