package tidy

import (
	"os"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestReferences_MustLeadIntoTheRepository(t *testing.T) {
	for _, c := range []struct {
		name, path, line string
		broken           bool
	}{
		{"a document by its path", "store/a.go", "package x // see docs/guide.md", false},
		{"a document by its name", "Makefile", "# see guide.md.", false},
		{"a missing document", "store/a.go", "package x // see PLAN.md", true},
		{"a document in another case", "messages/a.proto", "// see GUIDE.md", true},
		{"a part of a name", "Makefile", "# see ide.md", true},
		{"a missing document in test data", "store/testdata/a.txt", "rule: PLAN.md", true},
		{"a missing document in a script of CI", ".ci/run", "# PLAN.md", true},
		{"the files of a library", "web/node_modules/a.js", "// PLAN.md", false},
		{"a web address", "docs/a.md", "[plan](https://example.com/PLAN.md)", false},
		{"an issue number", "clients/a.py", "# see issue #12", true},
		{"a path out of the repository", "docs/a.md", "see `../notes/reviews`", true},
		{"the same in a comment", "Makefile", "# see ../notes", true},
		{"a path in a command", "Makefile", "cd docs && ls ../bin", false},
		{"an installed document", "deploy/a.sh", "echo /usr/share/doc/tiercel/guide.md", false},
		{"a path within the repository", "store/a.md", "see ../docs.", false},
		{"links to a heading and an image", "docs/a.md", "[a](guide.md#stop-then-start) ![b](b.png)", false},
		{"a link within a document", "docs/a.md", "# Top\n[a](#top)", false},
		{"a link from the wrong directory", "store/a.md", "[a](guide.md)", true},
		{"a link to a missing heading", "docs/a.md", "[a](guide.md#stop)", true},
		{"a link to a missing image", "docs/a.md", "![c](c.png)", true},
	} {
		t.Run(c.name, func(t *testing.T) {
			root := t.TempDir()
			require.NoError(t, os.CopyFS(root, fstest.MapFS{
				"docs/guide.md": {Data: []byte("## Stop, then `start`\n")},
				"docs/b.png":    {Data: []byte("PLAN.md")},
				c.path:          {Data: []byte(c.line)},
			}))
			tree, err := Load(root)
			require.NoError(t, err)
			var paths, want []string
			for _, v := range check(tree, nil) {
				if v.Rule == "reference" {
					paths = append(paths, v.Path)
				}
			}
			if c.broken {
				want = []string{c.path}
			}
			assert.Equal(t, want, paths)
		})
	}
}
