package tidy

import (
	"fmt"
	"go/ast"
	"go/scanner"
	"go/token"
	"strings"
)

// Limits on size, in lines of code. Comments and blank lines do not count, so that no limit discourages them. Generated
// files are exempt.
const (
	maxFileLines         = 400
	maxFunctionLines     = 80
	maxTestFunctionLines = 120 // tables of cases not counted
)

// maxPackageFiles does not count tests and generated files.
const maxPackageFiles = 30

// checkPackageSizes reports the first file beyond maxPackageFiles in each package.
func checkPackageSizes(t *Tree) (found []Violation) {
	counts := make(map[string]int)
	for _, f := range t.files {
		if f.generated || f.test {
			continue
		}
		counts[f.dir]++
		if counts[f.dir] == maxPackageFiles+1 {
			found = append(found, Violation{
				Path: f.path, Line: 1,
				Text: fmt.Sprintf("its package has more than %d files; move a subject into a package", maxPackageFiles),
			})
		}
	}
	return found
}

// checkFileLengths reports files with more than maxFileLines of code.
func checkFileLengths(t *Tree) []Violation {
	var found []Violation
	for _, f := range t.files {
		if lines := len(f.code); !f.generated && !f.test && lines > maxFileLines {
			found = append(found, Violation{
				Path: f.path, Line: 1,
				Text: fmt.Sprintf("%d lines of code, at most %d; a file holds one idea, split it by theme", lines,
					maxFileLines),
			})
		}
	}
	return found
}

// checkFunctionLengths reports functions that exceed their limit for lines of code.
func checkFunctionLengths(t *Tree) []Violation {
	return inspect(t, isHandwritten, func(f *file, fn *ast.FuncDecl) string {
		lines := 1 + t.linesAfterFirst(f, fn)
		limit := maxFunctionLines
		if f.test {
			// More cases must not make a test too long. Function literals in a table are code, and still count.
			lines -= t.tableLines(f, fn)
			limit = maxTestFunctionLines
		}
		if lines > limit {
			return fmt.Sprintf("%s has %d lines of code, at most %d; name its steps as functions", fn.Name.Name, lines,
				limit)
		}
		return ""
	})
}

func isHandwritten(f *file) bool { return !f.generated }

// linesWithCode returns the numbers of the lines of a Go source that are neither blank nor only a comment.
func linesWithCode(source string) map[int]bool {
	positions := token.NewFileSet().AddFile("", -1, len(source))
	var tokens scanner.Scanner
	tokens.Init(positions, []byte(source), nil, 0)
	code := make(map[int]bool)
	for {
		pos, kind, text := tokens.Scan()
		if kind == token.EOF {
			return code
		}
		first := positions.Line(pos)
		last := first
		// Only strings span lines. The text of an automatically inserted semicolon is a newline too, and must not
		// count.
		if kind == token.STRING {
			last += strings.Count(text, "\n")
		}
		for line := first; line <= last; line++ {
			code[line] = true
		}
	}
}

// linesAfterFirst counts the lines of code of a node, without its first line.
func (t *Tree) linesAfterFirst(f *file, node ast.Node) int {
	lines := 0
	for line := t.line(node.Pos()) + 1; line <= t.line(node.End()); line++ {
		if f.code[line] {
			lines++
		}
	}
	return lines
}

// tableLines counts the lines of code inside the outermost slice, array and map literals of a test, without those of
// the function literals in them.
func (t *Tree) tableLines(f *file, fn *ast.FuncDecl) int {
	lines := 0
	ast.Inspect(fn, func(n ast.Node) bool {
		lit, ok := n.(*ast.CompositeLit)
		if !ok {
			return true
		}
		switch lit.Type.(type) {
		case *ast.ArrayType, *ast.MapType:
			lines += t.linesAfterFirst(f, lit) - t.functionLiteralLines(f, lit)
			return false
		}
		return true
	})
	return lines
}

// functionLiteralLines counts the lines of code of the function literals inside a table.
func (t *Tree) functionLiteralLines(f *file, lit *ast.CompositeLit) int {
	lines := 0
	ast.Inspect(lit, func(n ast.Node) bool {
		if code, ok := n.(*ast.FuncLit); ok {
			lines += t.linesAfterFirst(f, code)
			return false
		}
		return true
	})
	return lines
}
