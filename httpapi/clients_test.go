package httpapi

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/httpapi/batch"
	"tiercel/httpapi/render"
)

// A code that the client does not know would reach its users as a plain TiercelError, and would not be retried.
func TestErrors_ThePythonClientKnowsEachCode(t *testing.T) {
	source, err := os.ReadFile("../clients/python/tiercel/errors.py")
	require.NoError(t, err)
	for _, code := range model.Codes {
		assert.True(t, bytes.Contains(source, []byte(`"`+code+`"`)), "errors.py lacks %s", code)
	}
	// An answer to HEAD has no body, so the client reads the code off its status.
	for code, a := range render.Statuses {
		if byDefault := a.Code == 400 || a.Code == 405 || a.Code == 500; !byDefault {
			assert.True(t, bytes.Contains(source, fmt.Appendf(nil, `%d: "`, a.Code)),
				"errors.py lacks the status %d of %s", a.Code, code)
		}
	}
}

// Python's http.client takes a connection that ends within the headers for the end of the headers. Its users can
// tell by the length that is missing then, as long as no whole answer lacks it.
func TestAnswers_AlwaysSayHowLongTheirBodyIs(t *testing.T) {
	w := inMemory(t, Config{})
	w.stored("/small", pattern(10))
	w.stored("/large", pattern(100_000))
	for _, r := range []reply{
		w.get("/small"), w.get("/large"), w.get("/large", "Range: bytes=5-50000"), w.get("/none"),
		w.do("HEAD", fileURL+"/large", nil),
		w.do("GET", "http://tiercel/api/v1/storage/files", nil),
		w.do("POST", "http://tiercel/api/v1/storage/batch", strings.NewReader(""), "Content-Type: "+batch.TypeRecords),
		w.do("POST", "http://tiercel/api/v1/storage/batch/read", strings.NewReader(`{"paths":["/small","/large"]}`)),
	} {
		assert.True(t, r.length >= 0 || !r.last, "status %d, headers %v", r.status, r.header)
	}
}

// The Python client copies vectors out of the archive in one step if each has one header block and nothing else;
// otherwise it reads them one by one, which takes several times as long.
func TestReadFiles_APlainFileHasOneHeaderBlock(t *testing.T) {
	w := inMemory(t, Config{})
	w.stored("/vectors/run7/1.npy", pattern(3200))
	r := w.do("POST",
		"http://tiercel/api/v1/storage/batch/read", strings.NewReader(`{"paths":["/vectors/run7/1.npy"]}`))
	assert.Len(t, r.body, batch.TarBlock+7*batch.TarBlock+2*batch.TarBlock)
}
