package httpapi

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/httpapi/request"
)

func TestAttributes_ThatAreStoredButInvalidSetNoOtherHeaders(t *testing.T) {
	w, at := inMemory(t, Config{}), "http://tiercel"+request.BasePath
	_, err := w.gw.Put(t.Context(), &model.PutRequest{
		Tenant: model.DefaultTenant, Path: "/a", Size: 9, Body: strings.NewReader("some page"),
		ContentType: "text/plain\r\nPoison: 1",
		Meta: map[string]string{
			"good": "1", ":expires": "0", ":content-security-policy": "poison", ":poison": "1", "nul": "poison\x00",
		},
	})
	require.NoError(t, err)
	whole := w.do("GET", at+"/files/a", nil)
	assert.Equal(t, "sandbox", whole.header.Get("Content-Security-Policy"))
	assert.Equal(t, []string{"1", "0"}, []string{whole.header.Get("X-Meta-Good"), whole.header.Get("Expires")})
	ranges := w.do("GET", at+"/files/a", nil, "Range: bytes=0-0,8-8")
	details := w.do("POST", at+"/batch/stat", strings.NewReader(`{"paths":["/a"]}`))
	assert.Contains(t, string(details.body), `"good"`)
	assert.NotContains(t, strings.ToLower(fmt.Sprintf("%v %s %s", whole.header, ranges.body, details.body)), "poison")
}
