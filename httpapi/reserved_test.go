package httpapi

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/httpapi/request"
)

func TestRecordsDir_CannotBeChanged(t *testing.T) {
	w := inMemory(t, Config{})
	w.stored("/.s3/buckets/b", []byte("record"))
	w.stored("/a", nil)
	const base = "http://tiercel" + request.BasePath
	for _, c := range [][3]string{
		{"PUT", "/files/.s3/buckets/b", "x"},
		{"DELETE", "/files/%2Es3%2Fbuckets/b", ""},
		{"POST", "/move", `{"from":"/.s3/buckets/b","to":"/b"}`},
		{"POST", "/move", `{"from":"/a","to":"/.s3/buckets/b","overwrite":true}`},
		{"POST", "/copy", `{"from":"/a","to":"/.s3/buckets/b","overwrite":true}`},
		{"PUT", "/lock", `{"path":"/.s3/buckets/b","legal_hold":true}`},
		{"POST", "/rollback", `{"steps":[{"path":"/.s3/buckets/b","version":1}]}`},
		{"POST", "/retier", `{"path":"/.s3/buckets/b","tier":3}`},
		{"POST", "/retier", `{"prefix":"/.s3/","tier":3}`},
	} {
		r := w.do(c[0], base+c[1], strings.NewReader(c[2]), "Content-Type: application/json")
		assert.Contains(t, wantError(t, r, 400, "invalid_argument").Error.Message, "is reserved", c)
	}
	assert.Equal(t, "record", string(w.get("/.s3/buckets/b").body))
}
