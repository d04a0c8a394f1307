package httpapi

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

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

func TestRecordsDir_IsListedOnlyByItsName(t *testing.T) {
	w := inMemory(t, Config{})
	for _, path := range []string{"/.a", "/.s3/a", "/.s3/b", "/.s3/c", "/.s30", "/z/a"} {
		w.stored(path, nil)
	}
	for query, want := range map[string]string{
		"prefix=/":                     "/.a /.s30 /z/a |",
		"limit=1":                      "/.a |/.s30 |/z/a |",
		"limit=2":                      "/.a /.s30 |/z/a |",
		"prefix=/&delimiter=/&limit=2": "/.a /.s30 |/z/ |",
		"prefix=/.s3/":                 "/.s3/a /.s3/b /.s3/c |",
	} {
		got := ""
		for cursor, more := "", true; more; more = cursor != "" {
			var page struct {
				Files    []struct{ Path string }
				Prefixes []string
				Next     string `json:"next_cursor"`
			}
			require.NoError(t, json.Unmarshal(w.get("?"+query+"&cursor="+cursor).body, &page))
			for _, file := range page.Files {
				got += file.Path + " "
			}
			got, cursor = got+strings.Join(append(page.Prefixes, "|"), " "), page.Next
		}
		assert.Equal(t, want, got, query)
	}
}
