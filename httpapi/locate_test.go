package httpapi

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestLocate_ReplacesOnlyLargeContent(t *testing.T) {
	w := inMemory(t, Config{})
	w.put("/a", make([]byte, 2<<20))
	for header, status := range map[string]int{
		"Accept: */*": 300, "Range: bytes=5-": 300, "Range: bytes=5-9": 206, "Range: bytes=9999999-": 416,
		`If-Match: "other"`: 412, "If-None-Match: *": 304, "X-Tenant-ID: other": 404,
	} {
		assert.Equal(t, status, w.do("GET", fileURL+"/a?locate", nil, header).status, header)
	}
	assert.Equal(t, 200, w.do("HEAD", fileURL+"/a?locate", nil).status)
}
