package tidy

import (
	"fmt"
	"go/ast"
)

// Limits on size, in lines. Generated files are exempt.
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
		if counts[f.dir]++; counts[f.dir] == maxPackageFiles+1 {
			found = append(found, Violation{
				Path: f.path, Line: 1,
				Text: fmt.Sprintf("its package has more than %d files; move a subject into a package", maxPackageFiles),
			})
		}
	}
	return found
}

// checkFileLengths reports files longer than maxFileLines.
func checkFileLengths(t *Tree) []Violation {
	var found []Violation
	for _, f := range t.files {
		if !f.generated && !f.test && f.lines > maxFileLines {
			found = append(found, Violation{
				Path: f.path, Line: 1,
				Text: fmt.Sprintf("%d lines, at most %d; a file holds one idea, split it by theme", f.lines,
					maxFileLines),
			})
		}
	}
	return found
}

// checkFunctionLengths reports functions that exceed their line limit.
func checkFunctionLengths(t *Tree) []Violation {
	return inspect(t, func(f *file) bool { return !f.generated }, func(f *file, fn *ast.FuncDecl) string {
		lines, limit := t.line(fn.End())-t.line(fn.Pos())+1, maxFunctionLines
		if f.test {
			lines, limit = lines-t.tableLines(fn), maxTestFunctionLines
		}
		if lines > limit {
			return fmt.Sprintf("%s has %d lines, at most %d; name its steps as functions", fn.Name.Name, lines, limit)
		}
		return ""
	})
}

// tableLines counts the lines inside the outermost slice, array and map
// literals of a test. Cases that hold code are counted as code.
func (t *Tree) tableLines(fn *ast.FuncDecl) int {
	lines := 0
	ast.Inspect(fn, func(n ast.Node) bool {
		lit, ok := n.(*ast.CompositeLit)
		if !ok {
			return true
		}
		switch lit.Type.(type) {
		case *ast.ArrayType, *ast.MapType:
			lines += t.line(lit.Rbrace) - t.line(lit.Lbrace) - t.codeLines(lit)
			return false
		}
		return true
	})
	return lines
}

// codeLines counts the lines of function literals inside a table.
func (t *Tree) codeLines(lit *ast.CompositeLit) int {
	lines := 0
	ast.Inspect(lit, func(n ast.Node) bool {
		if code, ok := n.(*ast.FuncLit); ok {
			lines += t.line(code.End()) - t.line(code.Pos())
			return false
		}
		return true
	})
	return lines
}
