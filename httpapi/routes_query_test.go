package httpapi

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/httpapi/request"
)

func TestRoutes_RefuseUnknownQueryParameters(t *testing.T) {
	w := inMemory(t, Config{})
	segment := regexp.MustCompile(`\{.*?\}`)
	for _, d := range storageRoutes() {
		if path, query, _ := strings.Cut(d.path, "?"); query != "*" {
			r := w.do(d.method, "http://tiercel"+request.BasePath+segment.ReplaceAllString(path, "1")+"?nonsense=1",
				nil)
			assert.Contains(t, string(r.body), "unknown query parameter", "%s %s", d.method, path)
		}
	}
}
