package reference

import (
	"go/ast"
	"go/constant"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// changedConstants are the constants that may differ from the previous release, with the reasons.
var changedConstants = map[string]string{
	"tiercel/cluster/model.ClusterVersion": "it only decides which logs the program accepts",
	"tiercel/cluster/upgrade.Newest":       "it is the cluster version",
}

// A limit of 100,000 tenants is part of the rules, but no recorded log reaches it.
func TestRelease_HasTheSameConstants(t *testing.T) {
	ours, released := catalogConstants(t, repositoryRoot), catalogConstants(t, string(extract(t)))
	require.Contains(t, released, "tiercel/cluster/catalog/table.BudgetRows")
	for _, name := range slices.Sorted(maps.Keys(released)) {
		if value, kept := ours[name]; kept && changedConstants[name] == "" {
			assert.Equal(t, released[name], value, "%s differs from release %s. If a rule uses it, add a second "+
				"constant behind a version gate (docs/howto/format.md). If not, add it to changedConstants",
				name, Release)
		}
	}
}

// catalogConstants returns the values of all numeric package-level constants that the catalog's packages use, by name.
func catalogConstants(t *testing.T, root string) map[string]string {
	list := exec.Command("go", "list", "-export", "-deps", "-f",
		"{{.ImportPath}}\t{{.Export}}\t{{.Dir}}\t{{join .GoFiles \"\\t\"}}", "./cluster/catalog")
	list.Dir, list.Stderr = root, os.Stderr
	output, err := list.Output()
	require.NoError(t, err)

	fset, exports, values := token.NewFileSet(), map[string]string{}, map[string]string{}
	config := types.Config{Importer: importer.ForCompiler(fset, "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(exports[path])
	})}
	for line := range strings.Lines(string(output)) { // a package follows its imports
		fields := strings.Split(strings.TrimSpace(line), "\t")
		path := fields[0]
		exports[path] = fields[1]
		if !strings.HasPrefix(path, "tiercel/cluster/catalog") {
			continue
		}
		var files []*ast.File
		for _, name := range fields[3:] {
			file, err := parser.ParseFile(fset, filepath.Join(fields[2], name), nil, parser.SkipObjectResolution)
			require.NoError(t, err)
			files = append(files, file)
		}
		info := &types.Info{Uses: map[*ast.Ident]types.Object{}}
		_, err := config.Check(path, fset, files, info)
		require.NoError(t, err)
		for _, used := range info.Uses {
			c, ok := used.(*types.Const)
			if ok && c.Pkg() != nil && c.Parent() == c.Pkg().Scope() && c.Val().Kind() != constant.String {
				values[c.Pkg().Path()+"."+c.Name()] = c.Val().ExactString()
			}
		}
	}
	return values
}
