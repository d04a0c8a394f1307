package tidy

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
)

// module is the import path that every package of the repository begins with.
const module = "tiercel"

// Tree is the parsed source of the module.
type Tree struct {
	fset      *token.FileSet
	files     []*file          // sorted by path
	packages  map[string][]int // directory -> indexes into files
	protos    map[string]string
	documents map[string]string // Markdown by path
	texts     map[string]string // all files by path; "" for those that are not text
}

// file is one parsed Go file. Paths are slash-separated and relative to the root.
type file struct {
	path      string
	dir       string
	test      bool
	generated bool
	code      map[int]bool // the numbers of the lines with code
	text      string
	ast       *ast.File
	imports   map[string]string // name in this file -> import path
}

// textFile matches the paths of the files whose content is checked.
var textFile = regexp.MustCompile(
	`\.(go|proto|md|txt|py|tsx?|m?js|css|html|json|yaml|toml|tpl|sh|service|conf)$|^Makefile$|^\.ci/\w+$`)

// Load reads the repository under root, without build output, libraries and hidden directories other than .ci.
func Load(root string) (*Tree, error) {
	texts := make(map[string]string)
	repository := os.DirFS(root)
	err := fs.WalkDir(repository, ".", func(name string, entry fs.DirEntry, err error) error {
		// Both names begin with a dot, and would be skipped as hidden below.
		if err != nil || name == "." || name == ".ci" {
			return err
		}
		if entry.IsDir() {
			if base := entry.Name(); base == "node_modules" || base == "bin" || base[0] == '.' || base[0] == '_' {
				return fs.SkipDir
			}
			return nil
		}
		var text []byte
		if textFile.MatchString(name) {
			text, err = fs.ReadFile(repository, name)
		}
		// Other files are recorded without content, so that a link to an image is still valid.
		texts[name] = string(text)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read the source under %s: %w", root, err)
	}
	return parse(texts)
}

// parse makes a Tree of source texts by path.
func parse(texts map[string]string) (*Tree, error) {
	t := &Tree{fset: token.NewFileSet(), packages: make(map[string][]int), protos: make(map[string]string)}
	t.documents = make(map[string]string)
	t.texts = texts
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		if under(name, ".ci") || strings.Contains(name, "/testdata/") {
			continue // not part of the module; only its references are checked
		}
		if path.Ext(name) == ".proto" {
			t.protos[name] = texts[name]
			continue
		}
		if path.Ext(name) == ".md" {
			t.documents[name] = texts[name]
			continue
		}
		if path.Ext(name) != ".go" {
			continue
		}
		parsed, err := parser.ParseFile(t.fset, name, texts[name], parser.ParseComments)
		if err != nil {
			return nil, fmt.Errorf("parse %s: %w", name, err)
		}
		f := &file{
			path: name, dir: path.Dir(name), ast: parsed, text: texts[name],
			test:      strings.HasSuffix(name, "_test.go"),
			generated: ast.IsGenerated(parsed),
			code:      linesWithCode(texts[name]),
			imports:   importNames(parsed),
		}
		t.packages[f.dir] = append(t.packages[f.dir], len(t.files))
		t.files = append(t.files, f)
	}
	return t, nil
}

// importNames maps the name under which a file uses each import to its path.
func importNames(parsed *ast.File) map[string]string {
	names := make(map[string]string, len(parsed.Imports))
	for _, spec := range parsed.Imports {
		target := strings.Trim(spec.Path.Value, `"`)
		name := path.Base(target)
		if isMajorVersion(name) {
			name = path.Base(path.Dir(target))
		}
		if spec.Name != nil {
			name = spec.Name.Name
		}
		names[name] = target
	}
	return names
}

// isMajorVersion reports whether a path element is v2, v3 and so on.
func isMajorVersion(name string) bool {
	return len(name) > 1 && name[0] == 'v' && strings.Trim(name[1:], "0123456789") == ""
}

// line is the line of a position in its file.
func (t *Tree) line(pos token.Pos) int { return t.fset.Position(pos).Line }

// dirs returns the directories that hold Go files, sorted.
func (t *Tree) dirs() []string { return slices.Sorted(maps.Keys(t.packages)) }

// inspect calls check for each node of type N in the chosen files. A result that is not empty is a violation.
func inspect[N ast.Node](t *Tree, chosen func(*file) bool, check func(*file, N) string) (found []Violation) {
	for _, f := range t.files {
		if !chosen(f) {
			continue
		}
		for node := range ast.Preorder(f.ast) {
			if n, ok := node.(N); ok {
				if text := check(f, n); text != "" {
					found = append(found, Violation{Path: f.path, Line: t.line(n.Pos()), Text: text})
				}
			}
		}
	}
	return found
}

// selected returns the import path and name when e is pkg.Name of an import of f.
func (f *file) selected(e ast.Node) (pkg, name string, ok bool) {
	sel, isSel := e.(*ast.SelectorExpr)
	if !isSel {
		return "", "", false
	}
	id, isIdent := sel.X.(*ast.Ident)
	if !isIdent || id.Obj != nil { // a local of the same name hides the import
		return "", "", false
	}
	target, imported := f.imports[id.Name]
	return target, sel.Sel.Name, imported
}

// under reports whether dir is root or below it.
func under(dir, root string) bool { return dir == root || strings.HasPrefix(dir, root+"/") }
