package hub

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
)

func TestTarget_NamesRepositoryRevisionAndPath(t *testing.T) {
	for raw, want := range map[string]target{
		"/hub/o/n/resolve/main/a/b%20c":          {"models", "o/n", false, "resolve", "main", "a/b c"},
		"/hub/n/resolve/v1/a":                    {"models", "n", false, "resolve", "v1", "a"},
		"/hub/o/resolve/resolve/v1/a":            {"models", "o/resolve", false, "resolve", "v1", "a"},
		"/hub/o/raw/raw/v1/a":                    {"models", "o/raw", false, "resolve", "v1", "a"},
		"/hub/n/resolve/raw/a":                   {"models", "n", false, "resolve", "raw", "a"},
		"/hub/models/n/resolve/v1/a":             {"models", "models/n", false, "resolve", "v1", "a"},
		"/hub/datasets/o/n/resolve/v1/a":         {"datasets", "o/n", false, "resolve", "v1", "a"},
		"/hub//o/n/resolve/v1/a":                 {"models", "o/n", false, "resolve", "v1", "a"},
		"/hub//api/models/n":                     {"models", "n", false, "revision", "main", ""},
		"/hub//api/whoami-v2":                    {resource: "/api/whoami-v2"},
		"/hub/api/models/n":                      {"models", "n", false, "revision", "main", ""},
		"/hub/api/models/o/n":                    {"models", "o/n", false, "revision", "main", ""},
		"/hub/api/models/o/tag":                  {"models", "o/tag", false, "revision", "main", ""},
		"/hub/api/models/_/n/tag/v1":             {"models", "n", true, "tag", "v1", ""},
		"/hub/datasets/o/n" + batchResource:      {"datasets", "o/n", false, batchResource, "main", ""},
		"/hub/api/models/n/refs":                 {"models", "n", false, "refs", "main", ""},
		"/hub/api/models/o/n/revision/refs%2Fpr": {"models", "o/n", false, "revision", "refs/pr", ""},
		"/hub/api/datasets/o/n/tree/v1/":         {"datasets", "o/n", false, "tree", "v1", ""},
		"/hub/api/datasets/n/tree/v1/a%2Fb/":     {"datasets", "n", false, "tree", "v1", "a/b"},
	} {
		got, err := parseTarget(raw)
		assert.NoError(t, err, raw)
		assert.Equal(t, want, got, raw)
	}
}

func TestTarget_NeverLeavesItsRepository(t *testing.T) {
	for raw, want := range map[string]model.Code{
		"/hub/../n/resolve/main/a":         model.CodeInvalidArgument,
		"/hub/%2e%2e%2f.s3/resolve/main/a": model.CodeInvalidArgument,
		"/hub/o/n/resolve/main/../a":       model.CodeInvalidArgument,
		"/hub/o/n/resolve/main/%2e%2e%2Fa": model.CodeInvalidArgument,
		"/hub/o/n/resolve/main/a%0d%0ab":   model.CodeInvalidArgument,
		"/hub/api/models/":                 model.CodeInvalidArgument,
		"/hub/":                            model.CodeNotFound,
		"/hub/api/spaces":                  model.CodeNotFound,
		"/hub/api/spaces/o/n":              model.CodeNotFound,
		// If this succeeded, transformers would send the token to a service that converts weights.
		"/hub/api/models/o/n/discussions": model.CodeMethodNotAllowed,
	} {
		_, _, err := findRoute([]byte("GET"), []byte(raw))
		assert.Equal(t, want, model.CodeOf(err), raw)
	}
}
