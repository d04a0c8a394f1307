package httpapi

import (
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/table"
)

func TestResources_TheListHasEveryTableAndEveryPool(t *testing.T) {
	root := os.DirFS("..")
	text, err := fs.ReadFile(root, "docs/resources.md")
	require.NoError(t, err)
	listed := func(s string) bool { return strings.Contains(strings.ReplaceAll(string(text), ",000", "000"), s) }
	for first := range byte(128) {
		prefix := string([]byte{first, '/'})
		assert.Equal(t, table.Known(prefix), listed("`"+prefix+"`"), "docs/resources.md and the table %s", prefix)
	}
	for _, r := range namespace.Resources {
		row := fmt.Sprintf("| %s | `%s` | %d | %d |", r.Name, r.Prefix, r.PerPrincipal, r.PerTenant)
		assert.True(t, listed(row), "docs/resources.md lacks %s", row)
	}
	pool := regexp.MustCompile(`(\w+)(?::| :?=) &?(?:credit\.New|credit\.Rate\{|NewMemory\(|admission\.NewGate)`)
	for _, dir := range []string{"httpapi", "internal", "node"} {
		require.NoError(t, fs.WalkDir(root, dir, func(path string, _ fs.DirEntry, err error) error {
			if !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			source, err := fs.ReadFile(root, path)
			for _, found := range pool.FindAllStringSubmatch(string(source), -1) {
				assert.True(t, listed("`"+found[1]+"`"), "docs/resources.md lacks the pool %s of %s", found[1], path)
			}
			return err
		}))
	}
}
