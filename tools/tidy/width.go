package tidy

import (
	"fmt"
	"go/ast"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"
)

const maxColumns, tabColumns = 120, 4

// checkWidths limits the lines of Go, protobuf, Python, the Makefile and Markdown prose. Lines that cannot be broken
// without changing their meaning are left out: those of multi-line strings, of tables and of code blocks.
func checkWidths(t *Tree) []Violation {
	var found []Violation
	check := func(path string, number int, line string) {
		if columns := utf8.RuneCountInString(line) + (tabColumns-1)*strings.Count(line, "\t"); columns > maxColumns {
			text := fmt.Sprintf("%d columns, at most %d (a tab has %d); break the line", columns,
				maxColumns, tabColumns)
			found = append(found, Violation{Path: path, Line: number, Text: text})
		}
	}
	for _, f := range t.files {
		verbatim := t.linesOfLongStrings(f)
		for i, line := range strings.Split(f.text, "\n") {
			if !f.generated && !verbatim[i+1] {
				check(f.path, i+1, line)
			}
		}
	}
	for _, path := range slices.Sorted(maps.Keys(t.texts)) {
		if path == "Makefile" || strings.HasSuffix(path, ".proto") || strings.HasSuffix(path, ".py") {
			for i, line := range strings.Split(t.texts[path], "\n") {
				check(path, i+1, line)
			}
		}
	}
	for _, path := range slices.Sorted(maps.Keys(t.documents)) {
		inCode := false
		for i, line := range strings.Split(t.documents[path], "\n") {
			begin := strings.TrimSpace(line)
			// Each fence line toggles inCode. A line that begins with | is a row of a table.
			if inCode = inCode != strings.HasPrefix(begin, "```"); !inCode && !strings.HasPrefix(begin, "|") {
				check(path, i+1, line)
			}
		}
	}
	return found
}

// linesOfLongStrings returns the numbers of the lines that belong to strings of several lines.
func (t *Tree) linesOfLongStrings(f *file) map[int]bool {
	lines := make(map[int]bool)
	for node := range ast.Preorder(f.ast) {
		if literal, ok := node.(*ast.BasicLit); ok && strings.Contains(literal.Value, "\n") {
			for line := t.line(literal.Pos()); line <= t.line(literal.End()); line++ {
				lines[line] = true
			}
		}
	}
	return lines
}
