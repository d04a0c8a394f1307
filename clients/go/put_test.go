package tiercel

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/clients/go/clienttest"
	"tiercel/cluster/model"
)

func TestPut_SurvivesFaultsAndAppliesOnce(t *testing.T) {
	cases := map[string][]clienttest.Fault{
		"no fault": {},
		"overloaded, then unavailable": {{Status: 429, Code: "overloaded", RetryAfter: "0"},
			{Status: 503, Code: "no_master"}},
		"reset before":                  {{ResetFirst: true}, {ResetFirst: true}},
		"reset after it was done":       {{ResetAfter: true}, {ResetAfter: true}},
		"a proxy's bad gateway":         {{Status: 502}},
		"outcome unknown":               {{Status: 503, Code: "outcome_unknown"}},
		"deadline exceeded at the edge": {{Status: 504, Code: "deadline_exceeded"}},
	}
	for name, faults := range cases {
		for size, content := range map[string]string{"small": "hello", "large": large, "empty": ""} {
			t.Run(name+", "+size, func(t *testing.T) {
				s := clienttest.New(t)
				failing(s, http.MethodPut, faults...)
				progress := int64(0)
				r, err := newClient(t, s, time.Minute).Put(t.Context(), "/a b/ü%2F?#.bin", BytesSource([]byte(content)),
					PutOptions{Tier: 2, Meta: map[string]string{"k": "v"}, Progress: func(n int64) { progress += n }})
				require.NoError(t, err)
				assert.Equal(t, map[string]string{"/a b/ü%2F?#.bin": content}, s.Files())
				assert.Equal(t, uint64(1), r.Version, "a retry must not apply twice")
				assert.Equal(t, int64(len(content)), progress)
				f := s.Tenants["default"]["/a b/ü%2F?#.bin"]
				assert.Equal(t, "2", f.Tier)
				assert.Equal(t, "v", f.Meta.Get("X-Meta-K"))
			})
		}
	}
}

func TestPut_FailsWhenTheReceiptIsNotForWhatWasSent(t *testing.T) {
	s := clienttest.New(t)
	c := newClient(t, s, time.Minute)
	failing(s, http.MethodPut, clienttest.Fault{FlipBit: true})
	_, err := c.Put(t.Context(), "/large", BytesSource([]byte(large)), PutOptions{})
	assert.Equal(t, model.CodeCorrupt, model.CodeOf(err), "%v", err)

	failing(s, http.MethodPut, clienttest.Fault{FlipBit: true})
	_, err = c.Put(t.Context(), "/small", BytesSource([]byte("hello")), PutOptions{})
	assert.Equal(t, model.CodeInvalidArgument, model.CodeOf(err), "%v", err)
	assert.NotContains(t, s.Files(), "/small", "the checksum went ahead, so damage was refused")
}

func TestPut_SendsAStreamOfUnknownLength(t *testing.T) {
	s := clienttest.New(t)
	src := Source{Size: -1, Open: func() (io.ReadCloser, error) { return io.NopCloser(strings.NewReader(large)), nil }}
	_, err := newClient(t, s, time.Minute).Put(t.Context(), "/x", src, PutOptions{})
	require.NoError(t, err)
	assert.Equal(t, large, s.Files()["/x"])
}

func TestPut_OfAStreamThatFailsSendsNoLastChunk(t *testing.T) {
	for _, failure := range []error{io.ErrUnexpectedEOF, context.Canceled, fmt.Errorf("wrapped: %w", io.EOF)} {
		s := clienttest.New(t)
		src := Source{Size: -1, Open: func() (io.ReadCloser, error) {
			return io.NopCloser(io.MultiReader(strings.NewReader(large), iotest.ErrReader(failure))), nil
		}}
		_, err := newClient(t, s, time.Minute).Put(t.Context(), "/x", src, PutOptions{})
		require.Error(t, err)
		assert.Empty(t, s.Files(), "%v", failure)
	}
}

func TestPut_OfASourceThatEndsEarlyStoresNothing(t *testing.T) {
	for _, size := range []int64{10, int64(len(large)) + 1} {
		s := clienttest.New(t)
		src := BytesSource([]byte(large[:min(size-1, int64(len(large)))]))
		src.Size = size
		_, err := newClient(t, s, time.Minute).Put(t.Context(), "/x", src, PutOptions{})
		require.Error(t, err)
		assert.Contains(t, Message(err), "became shorter")
		assert.Empty(t, s.Files())
		assert.LessOrEqual(t, s.Count("PUT"), 1, "not retried")
	}
}

func TestPut_OfASourceThatGrewStoresTheDeclaredLength(t *testing.T) {
	s := clienttest.New(t)
	src := BytesSource([]byte(large))
	src.Size = 2_000_000
	_, err := newClient(t, s, time.Minute).Put(t.Context(), "/x", src, PutOptions{})
	require.NoError(t, err)
	assert.Equal(t, large[:2_000_000], s.Files()["/x"])
}

func TestPut_DoesNotRetryARefusal(t *testing.T) {
	for status, code := range map[int]string{
		400: "invalid_argument", 403: "license_denied", 507: "quota_exceeded", 500: "internal", 404: "",
	} {
		s := clienttest.New(t)
		failing(s, http.MethodPut, clienttest.Fault{Status: status, Code: code})
		_, err := newClient(t, s, time.Minute).Put(t.Context(), "/x", BytesSource(nil), PutOptions{})
		require.Error(t, err)
		if code != "" {
			assert.Equal(t, model.Code(code), model.CodeOf(err))
		} else {
			assert.Contains(t, Message(err), "is "+s.URL+" a Tiercel server?")
		}
		assert.Equal(t, 1, s.Count("PUT"))
	}
}

func TestUploadFile_RefusesAFileWithoutATrueSize(t *testing.T) {
	c := newClient(t, clienttest.New(t), time.Minute)
	for name, want := range map[string]string{os.DevNull: "not a regular file", "/proc/version": "longer than"} {
		if f, err := os.Open(name); err == nil { // not every system has /proc
			_, err = c.UploadFile(t.Context(), "/a", f, PutOptions{})
			assert.ErrorContains(t, err, want)
			require.NoError(t, f.Close())
		}
	}
}

func TestPut_RecognizesTheS3Port(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("x-amz-request-id", "1")
		w.WriteHeader(http.StatusForbidden)
	}))
	defer s.Close()
	c, err := New(Options{Server: s.URL})
	require.NoError(t, err)
	_, err = c.Put(t.Context(), "/x", BytesSource(nil), PutOptions{})
	assert.ErrorContains(t, err, "is an S3 endpoint")
}
