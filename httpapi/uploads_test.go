package httpapi

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

// The drill TestUploads tries uploads against the real catalog. These tests have the rules of this package.

const uploadsURL = "http://tiercel" + request.BasePath + "/uploads"

// Compose refuses the last part as lost, as the catalog words it.
func (g *fakeGateway) Compose(_ context.Context, m *messages.ComposeFile) (*messages.CommandResult, error) {
	return nil, model.Errorf(model.CodeUnavailable, "compose", "lost").
		With(model.DetailReason, "upload_lost").With("part", m.Parts[len(m.Parts)-1].Name)
}

func (*fakeGateway) PartExtents(
	_ context.Context, _ string, _ *messages.MultipartRef, row *messages.FileRow,
) ([]*messages.Extent, error) {
	return row.Extents, nil
}

// resume begins or resumes the upload of the tests, and sends parts of one byte.
func (w *world) resume(parts ...string) (u api.Upload) {
	r := w.do("POST", uploadsURL+"?path=/a", nil, "Idempotency-Key: k", "X-Storage-Tier: 3")
	require.Less(w.t, r.status, 300, "%s", r.body)
	require.NoError(w.t, json.Unmarshal(r.body, &u))
	for _, number := range parts {
		require.Equal(w.t, 200, w.do("PUT", uploadsURL+"/"+u.UploadID+"?part="+number, strings.NewReader("x")).status)
	}
	return u
}

func TestUpload_ALostPartIsNamedAndNoLongerListed(t *testing.T) {
	w := inMemory(t, Config{})
	u := w.resume("1", "2")
	r := w.do("POST", uploadsURL+"/"+u.UploadID+"/complete", strings.NewReader(`{"path":"/a","size_bytes":2}`))
	wantError(t, r, 409, "conflict")
	assert.Contains(t, string(r.body), `"missing_part":"2"`)
	assert.Len(t, w.resume().Parts, 1)
}

func TestUpload_InheritsNothingFromAnExpiredOneWithItsKey(t *testing.T) {
	w := inMemory(t, Config{})
	old := w.resume("1")
	name, _, _ := strings.Cut(old.UploadID, "-")
	require.NoError(t, w.gw.EndUpload(model.DefaultTenant, &messages.MultipartRef{Name: name}))
	assert.Empty(t, w.resume().Parts, "parts of the expired upload")
	wantError(t, w.do("PUT", uploadsURL+"/"+old.UploadID+"?part=2", strings.NewReader("x")), 404, "not_found")
}

func TestUpload_RefusesWhatItWouldIgnore(t *testing.T) {
	w := inMemory(t, Config{})
	at := "/" + w.resume().UploadID
	for _, c := range [][]string{ // method, target, body, headers
		{"POST", "", ""}, {"POST", "?path=a", ""}, {"POST", "?path=/.s3/a", ""}, {"POST", "?path=/a", "content"},
		{"POST", "?path=/a", "", "If-None-Match: *"}, {"POST", "?path=/a", "", "X-Checksum-Crc32c: mnG7TA=="},
		{"POST", "?path=/a", "", "X-Meta-A: " + strings.Repeat("x", model.MaxMetaBytes-20)},
		{"PUT", at, "x"}, {"PUT", at + "?part=0", "x"}, {"PUT", at + "?part=10001", "x"},
		{"PUT", at + "?part=1", "x", "X-Storage-Tier: 1"}, {"PUT", at + "?part=1", "x", "X-Checksum-Crc32c: mnG7TA=="},
		{"PUT", at + "?part=1", "x", "Content-Range: bytes 0-0/2"},
		{"GET", "/link-00", ""}, {"GET", "?limt=1", ""}, {"DELETE", at + "?part=1", ""},
		{"POST", at + "/complete", `{"path":"/a"}`},
		{"POST", at + "/complete", `{"path":"/a","size_bytes":1,"sha256":""}`},
	} {
		r := w.do(c[0], uploadsURL+c[1], strings.NewReader(c[2]), c[3:]...)
		assert.Equal(t, 400, r.status, "%v: %s", c, r.body)
	}
}

func TestUpload_PartsHaveItsTierAndEndWithIt(t *testing.T) {
	w := inMemory(t, Config{})
	w.resume("1")
	part := w.gw.puts[0]
	assert.Equal(t, model.TierRebuildable, part.Placed, "the tier of a part")
	assert.NotZero(t, part.Part.UploadID)
}

func TestUpload_IsNotCompletedWithAGapOrOtherContent(t *testing.T) {
	w := inMemory(t, Config{})
	at := uploadsURL + "/" + w.resume("1", "3").UploadID + "/complete"
	for rest, want := range map[string]string{
		`2`: "part 2 has not arrived", `1,"checksum_crc32c":"mnG7TA=="`: "their checksum_crc32c",
	} {
		assert.Contains(t,
			string(w.do("POST", at, strings.NewReader(`{"path":"/a","size_bytes":`+rest+`}`)).body), want)
	}
}
