package tidy

import (
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"slices"
)

// The rules in this file reject constructs that are correct, but that readers misread. go vet, staticcheck and the
// linters of golangci-lint have no checks for them.

// checkMixedConditions reports an && that is an operand of || without parentheses.
func checkMixedConditions(t *Tree) []Violation {
	isAnd := func(e ast.Expr) bool {
		b, ok := e.(*ast.BinaryExpr)
		return ok && b.Op == token.LAND
	}
	return inspect(t, isHandwritten, func(_ *file, b *ast.BinaryExpr) string {
		if b.Op == token.LOR && (isAnd(b.X) || isAnd(b.Y)) {
			return "&& and || are mixed; add parentheses, or name the parts of the condition"
		}
		return ""
	})
}

// checkAssignments reports statements like "a, b = x, y" outside of tests. It accepts a permutation, which needs that
// form, and the head of an if, for or switch, which has room for only one statement.
func checkAssignments(t *Tree) []Violation {
	var found []Violation
	for _, f := range t.files {
		if !isProgram(f) {
			continue
		}
		for node := range ast.Preorder(f.ast) {
			for _, statement := range statementsOf(node) {
				// "a, b = f()" has one expression on the right, and is allowed.
				if a, ok := statement.(*ast.AssignStmt); ok && len(a.Rhs) > 1 && !isPermutation(a) {
					found = append(found, Violation{
						Path: f.path, Line: t.line(a.Pos()),
						Text: "several values are assigned in one statement; give each a separate one",
					})
				}
			}
		}
	}
	return found
}

func isProgram(f *file) bool { return !f.generated && !f.test }

// statementsOf returns the statements of a block or a case, and nil for other nodes.
func statementsOf(node ast.Node) []ast.Stmt {
	switch n := node.(type) {
	case *ast.BlockStmt:
		return n.List
	case *ast.CaseClause:
		return n.Body
	case *ast.CommClause:
		return n.Body
	}
	return nil
}

// isPermutation reports whether both sides of an assignment have the same expressions, as in "a, b = b, a".
func isPermutation(a *ast.AssignStmt) bool {
	sorted := func(side []ast.Expr) []string {
		var texts []string
		for _, e := range side {
			texts = append(texts, types.ExprString(e))
		}
		slices.Sort(texts)
		return texts
	}
	return slices.Equal(sorted(a.Lhs), sorted(a.Rhs))
}

// errorExpression matches the source of expressions that are errors by convention. This package has no type
// information, so it misses a cmp.Or whose arguments are all calls with other names.
var errorExpression = regexp.MustCompile(
	`(^|\.)err$|Err$|\.Error$|\.(Err|Close|Sync|Flush)\(\)$|^(\w+\.)?[cC]heck\w*\(`)

// checkErrorChains reports cmp.Or(err, f()) outside of tests. It looks as if it called f only without an error.
func checkErrorChains(t *Tree) []Violation {
	isError := func(e ast.Expr) bool { return errorExpression.MatchString(types.ExprString(e)) }
	isCall := func(e ast.Expr) bool {
		_, ok := e.(*ast.CallExpr)
		return ok
	}
	return inspect(t, isProgram, func(f *file, call *ast.CallExpr) string {
		pkg, name, _ := f.selected(call.Fun)
		if pkg != "cmp" || name != "Or" || len(call.Args) < 2 {
			return ""
		}
		// The first argument is evaluated in any case, so only a call after it misleads.
		if slices.ContainsFunc(call.Args, isError) && slices.ContainsFunc(call.Args[1:], isCall) {
			return `cmp.Or evaluates all its arguments, even after an error; write "if err != nil"`
		}
		return ""
	})
}
