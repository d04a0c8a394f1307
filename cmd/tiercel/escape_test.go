package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestOutput_EscapesControlCharactersFromTheServer(t *testing.T) {
	// It is longer than a buffer, so that some write ends within a character.
	escaped := strings.Repeat(`é\u001b]0;x\u0007\u009b\u000d\u202e`, 2000)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if strings.HasSuffix(r.URL.Path, "/files") {
			fmt.Fprintf(w, `{"files":[{"path":"/%s"}]}`, escaped)
			return
		}
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprint(w, `{"error":{"code":"invalid_argument","message":"a\u001b[2Jb"}}`)
	}))
	defer server.Close()
	c := &shell{t: t, environ: []string{"TIERCEL_SERVER=" + server.URL}}
	assert.Equal(t, "/"+escaped+"\n", c.must("ls", "/"))
	assert.Contains(t, c.run("status").stderr, `a\u001b[2Jb`)

	var file struct{ Path string }
	require.NoError(t, json.Unmarshal([]byte(c.must("ls", "/", "--output", "json")), &file))
	assert.Equal(t, "/"+strings.Repeat("é\x1b]0;x\a\u009b\r\u202e", 2000), file.Path)
}

func TestGet_WritesContentUnescaped(t *testing.T) {
	c := newShell(t)
	c.stdin = "\x1b\xff\r\xc2"
	c.must("put", "-", "/f")
	assert.Equal(t, c.stdin, c.must("get", "/f", "-"))
}
