package hub

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestDecodeJSON_DropsNothingAndBoundsLists(t *testing.T) {
	var req struct {
		repoName
		Objects []lfsObject
	}
	list := func(n int) string { return `{"objects":[` + strings.Repeat(`{},`, n-1) + `{"oid":"a"}],"name":null}` }
	require.NoError(t, decodeJSON([]byte(list(maxListed)), &req))
	parts := `{"parts":[` + strings.Repeat(`{},`, 9999) + `{"partNumber":10000,"etag":"a"}]}`
	require.NoError(t, decodeJSON([]byte(parts), &struct{ Parts []completedPart }{}))
	for text, want := range map[string]string{
		list(maxListed + 1):       "more than 1000",
		`{"license":"mit"}`:       `"license" is not supported`,
		`{"objects":[{"x":1}]}`:   `"x" is not supported`,
		`{"name":"a","NAME":"b"}`: `"NAME" is not supported`,
		`{"name":"a","name":"b"}`: "duplicate",
		`{"name":[[[]]]}`:         "wrong type",
		"{\"name\":\"\xff\"}":     "UTF-8",
		`{"objects":[`:            "EOF",
		`{} {"name":"a"}`:         "after top-level value",
	} {
		assert.ErrorContains(t, decodeJSON([]byte(text), &req), want, "%.40s", text)
	}
}

func TestCheckURL_DropsNothing(t *testing.T) {
	for _, r := range routes {
		assert.Error(t, checkURL(target{resource: r.resource}, []byte("dry_run=true")), r.resource)
	}
	for url, accepted := range map[string]bool{
		"/o/n?expand[]=likes&expand=cardData&expand=siblings": true,
		"/o/n/tree/main/d?recursive=False":                    true,
		"?filter=a&filter=b":                                  true,
		"?author=a&author=b":                                  false,
		"?expand=siblings":                                    false,
		"/o/n?expand=gguf":                                    false,
		"/o/n?securityStatus=True":                            false,
		"/o/n/tree/main?recursive=yes":                        false,
		"/o/n/commits/main?limit=-1":                          false,
		"/o/n/branch/feature/x":                               false,
	} {
		path, query, _ := strings.Cut(url, "?")
		at, err := parseTarget("/hub/api/models" + path)
		require.NoError(t, err)
		assert.Equal(t, accepted, checkURL(at, []byte(query)) == nil, url)
	}
}
