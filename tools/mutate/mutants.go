package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"strings"
)

// A mutant gives one boolean expression a constant value.
type mutant struct {
	file       string
	line       int
	function   string
	expression string
	value      bool
	start, end int // the offsets of the expression in the file
}

func (m mutant) String() string {
	return fmt.Sprintf("%s:%d: %s: %s -> %t", m.file, m.line, m.function, m.expression, m.value)
}

// findMutants returns the mutants of a file and the name of its package. An operand of && becomes true, an operand
// of || becomes false, and the condition of an if statement or of a case becomes false.
func findMutants(path string) (mutants []mutant, pkg string, err error) {
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, path, nil, parser.SkipObjectResolution)
	if err != nil {
		return nil, "", err
	}
	var function string
	add := func(e ast.Expr, value bool) {
		start := positions.Position(e.Pos())
		mutants = append(mutants, mutant{file: path, line: start.Line, function: function, value: value,
			expression: types.ExprString(ast.Unparen(e)), start: start.Offset, end: positions.Position(e.End()).Offset})
	}
	addCondition := func(e ast.Expr) {
		// The operands of || have their own mutants. Passing on an error is not a rule.
		if operator(e) != token.LOR && types.ExprString(e) != "err != nil" {
			add(e, false)
		}
	}
	visit := func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.GenDecl:
			return node.Tok != token.CONST
		case *ast.IfStmt:
			addCondition(node.Cond)
		case *ast.SwitchStmt:
			if node.Tag == nil {
				for _, clause := range node.Body.List {
					for _, condition := range clause.(*ast.CaseClause).List {
						addCondition(condition)
					}
				}
			}
		case *ast.BinaryExpr:
			for _, operand := range []ast.Expr{node.X, node.Y} {
				if (node.Op == token.LAND || node.Op == token.LOR) && operator(operand) != node.Op {
					add(operand, node.Op == token.LAND)
				}
			}
		}
		return true
	}
	for _, declaration := range file.Decls {
		function = "var"
		if f, ok := declaration.(*ast.FuncDecl); ok {
			function = f.Name.Name
		}
		ast.Inspect(declaration, visit)
	}
	return mutants, file.Name.Name, nil
}

func operator(e ast.Expr) token.Token {
	if binary, ok := ast.Unparen(e).(*ast.BinaryExpr); ok {
		return binary.Op
	}
	return token.ILLEGAL
}

// instrument returns the source of a file with all its mutants, which are numbered from firstID. An expression x
// becomes ((x) || mutantActive(id)) or ((x) && !mutantActive(id)). The call is thus reached only if the mutant would
// change the value of x.
func instrument(path string, mutants []mutant, firstID int) (string, error) {
	source, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	inserted := map[int]string{}
	for i, m := range mutants {
		suffix := fmt.Sprintf(") && !mutantActive(%d))", firstID+i)
		if m.value {
			suffix = fmt.Sprintf(") || mutantActive(%d))", firstID+i)
		}
		// An expression is listed before those that it contains, so the later suffix must come first.
		inserted[m.start] += "(("
		inserted[m.end] = suffix + inserted[m.end]
	}
	var out strings.Builder
	for offset, b := range source {
		out.WriteString(inserted[offset])
		out.WriteByte(b)
	}
	return out.String(), nil
}

// switchSource is added to each mutated package. If no mutant is selected, it prints the mutants that are reached.
const switchSource = `package %s

import (
	"os"
	"strconv"
	"sync/atomic"
)

var (
	mutantSelected, mutantUnset = strconv.Atoi(os.Getenv("MUTANT"))
	mutantsReached              [%d]atomic.Bool
)

func mutantActive(id int) bool {
	if mutantUnset == nil {
		return id == mutantSelected
	}
	if !mutantsReached[id].Swap(true) {
		os.Stderr.WriteString("reached mutant " + strconv.Itoa(id) + "\n")
	}
	return false
}
`
