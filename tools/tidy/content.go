package tidy

import "go/ast"

// The methods and types with which code reads, copies or renames stored content, and the methods that issue permits.
const (
	contentMethods = "ReadExtent OpenExtents ReadBody Content Copy Move"
	permitMethods  = "Issue Defer"
)

// issuers are the files in which a protocol turns its access decisions into permits.
const issuers = "httpapi/request/paths.go httpapi/s3/audit.go httpapi/links/audit.go"

// checkContent makes the code that serves clients use content only through a permit.Permit, which it gets only together
// with the audit record of that use.
func checkContent(t *Tree) []Violation {
	const instead = "; use the permit.Permit that the authorization returns (docs/howto/content.md)"
	serves := func(f *file) bool {
		return !f.test && (under(f.dir, "httpapi") || under(f.dir, "internal/data/commit"))
	}
	found := inspect(t, serves, func(f *file, call *ast.CallExpr) string {
		method, ok := call.Fun.(*ast.SelectorExpr)
		if _, _, function := f.selected(call.Fun); !ok || function { // such as io.Copy
			return ""
		}
		switch name := method.Sel.Name; {
		case hasWord(contentMethods, name):
			return name + " uses content without an audit record" + instead
		case hasWord(permitMethods, name) && !hasWord(issuers, f.path):
			return name + " makes a permit without an access decision" + instead
		}
		return ""
	})
	return append(found, inspect(t, serves, func(f *file, literal *ast.CompositeLit) string {
		pkg, name, _ := f.selected(literal.Type)
		if (name == "Source" && (pkg == module+"/internal/data/download" || pkg == module+"/cluster/model")) ||
			(name == "SharedContent" && pkg == module+"/messages") {
			return "this literal uses content without an audit record" + instead
		}
		return ""
	})...)
}
