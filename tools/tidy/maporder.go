package tidy

import (
	"go/ast"
	"go/token"
	"go/types"
	"path"
	"strings"
)

// sends are the calls whose order another actor, the disk or the log can see.
const sends = "Send Request RequestWithCustomSender Reply Respond Forward Spawn SpawnNamed SpawnRoot Stop Watch " +
	"Offload After Propose Append"

// checkMapOrder keeps random map order from becoming visible. It reports a range over a map whose body sends (itself or
// through functions of its package) or collects into a slice, in a function that sorts nothing.
func checkMapOrder(t *Tree) []Violation {
	var found []Violation
	types := &typed{tree: t, done: make(map[string]*types.Package)}
	for _, dir := range t.dirs() {
		if !confined(dir) {
			continue
		}
		found = append(found, types.mapOrder(dir)...)
	}
	return found
}

// typed type-checks packages of the tree against each other. Outside packages are treated as empty, so nothing needs to
// be built. The module's own map types are still known.
type typed struct {
	tree *Tree
	done map[string]*types.Package
}

// Import makes typed a types.Importer.
func (y *typed) Import(target string) (*types.Package, error) {
	inner, ours := strings.CutPrefix(target, module+"/")
	if !ours || len(y.tree.packages[inner]) == 0 {
		name := path.Base(target)
		if isMajorVersion(name) {
			name = path.Base(path.Dir(target))
		}
		empty := types.NewPackage(target, name)
		empty.MarkComplete()
		return empty, nil
	}
	pkg, _ := y.check(inner, nil)
	return pkg, nil
}

// check types the non-test files of a directory as far as they can be.
func (y *typed) check(dir string, info *types.Info) (*types.Package, []*file) {
	var files []*file
	var parsed []*ast.File
	for _, i := range y.tree.packages[dir] {
		if f := y.tree.files[i]; !f.test {
			files = append(files, f)
			parsed = append(parsed, f.ast)
		}
	}
	// A package that was checked as an import is checked again if the caller wants its type information.
	if pkg, ok := y.done[dir]; ok && info == nil {
		return pkg, files
	}
	y.done[dir] = types.NewPackage(module+"/"+dir, path.Base(dir)) // for import cycles
	config := types.Config{Importer: y, Error: func(error) {}}
	// The errors are about outside packages, which are empty; the compiler judges the rest.
	pkg, _ := config.Check(module+"/"+dir, y.tree.fset, parsed, info)
	y.done[dir] = pkg
	return pkg, files
}

// mapOrder judges every function of a package.
func (y *typed) mapOrder(dir string) []Violation {
	info := &types.Info{
		Types: make(map[ast.Expr]types.TypeAndValue), Uses: make(map[*ast.Ident]types.Object),
		Defs: make(map[*ast.Ident]types.Object),
	}
	_, files := y.check(dir, info)
	j := &orderChecker{
		tree: y.tree, info: info, bodies: make(map[types.Object]*ast.FuncDecl), sending: make(map[*ast.FuncDecl]bool),
	}
	for _, f := range files {
		for _, d := range f.ast.Decls {
			if fn, ok := d.(*ast.FuncDecl); ok && fn.Body != nil {
				j.bodies[info.Defs[fn.Name]] = fn
			}
		}
	}
	var found []Violation
	for _, f := range files {
		for _, d := range f.ast.Decls {
			if fn, ok := d.(*ast.FuncDecl); ok && fn.Body != nil && !f.generated && !sorts(f, fn.Body) {
				found = append(found, j.function(f, fn)...)
			}
		}
	}
	return found
}

// orderChecker knows the functions of one package.
type orderChecker struct {
	tree    *Tree
	info    *types.Info
	bodies  map[types.Object]*ast.FuncDecl
	sending map[*ast.FuncDecl]bool // memo; false while it is being worked out
}

// function finds the ranges over maps in fn whose order becomes visible.
func (j *orderChecker) function(f *file, fn *ast.FuncDecl) []Violation {
	var found []Violation
	ast.Inspect(fn.Body, func(n ast.Node) bool {
		loop, ok := n.(*ast.RangeStmt)
		if !ok || !j.overMap(f, loop.X) {
			return true
		}
		what := ""
		switch {
		case j.sends(loop.Body):
			what = "sends"
		case collects(loop.Body):
			what = "collects into a slice"
		default:
			return true
		}
		found = append(found, Violation{
			Path: f.path, Line: j.tree.line(loop.Pos()),
			Text: "a range over a map " + what + " in random order; range over slices.Sorted(maps.Keys(m)) instead",
		})
		return true
	})
	return found
}

// overMap reports whether x is a map, or maps.Keys, Values or All of one. It misses a map that another call returns,
// and one whose type comes from outside the module.
func (j *orderChecker) overMap(f *file, x ast.Expr) bool {
	if call, ok := x.(*ast.CallExpr); ok {
		pkg, name, imported := f.selected(call.Fun)
		return imported && pkg == "maps" && hasWord("Keys Values All", name)
	}
	of := j.info.TypeOf(x)
	if of == nil {
		return false
	}
	_, isMap := of.Underlying().(*types.Map)
	return isMap
}

// contains reports whether a node of type N within root matches.
func contains[N ast.Node](root ast.Node, match func(N) bool) bool {
	for node := range ast.Preorder(root) {
		if n, ok := node.(N); ok && match(n) {
			return true
		}
	}
	return false
}

// sends reports whether a call in n sends, directly or through this package.
func (j *orderChecker) sends(n ast.Node) bool {
	return contains(n, func(call *ast.CallExpr) bool {
		name, _ := call.Fun.(*ast.Ident)
		sel, method := call.Fun.(*ast.SelectorExpr)
		if method {
			name = sel.Sel
		}
		// A function of this package is judged by its body, not its name. Uses is nil for a name that could not be
		// resolved, such as one from outside the module.
		if fn, local := j.bodies[j.info.Uses[name]]; local && j.info.Uses[name] != nil {
			return j.functionSends(fn)
		}
		return method && sendsByName(name.Name, len(call.Args))
	})
}

// sendsByName tells the context's methods from others of the same name:
// Timer.Stop takes nothing and time.Time's After one argument.
func sendsByName(name string, args int) bool {
	if name == "After" {
		return args == 2
	}
	return args > 0 && hasWord(sends, name)
}

func (j *orderChecker) functionSends(fn *ast.FuncDecl) bool {
	if known, ok := j.sending[fn]; ok {
		return known
	}
	// This entry ends the recursion if the function calls itself, directly or indirectly.
	j.sending[fn] = false
	j.sending[fn] = j.sends(fn.Body)
	return j.sending[fn]
}

// collects reports whether a slice that outlives the loop grows in its body.
func collects(body *ast.BlockStmt) bool {
	return contains(body, func(as *ast.AssignStmt) bool {
		call, ok := as.Rhs[0].(*ast.CallExpr)
		if !ok || as.Tok != token.ASSIGN || len(as.Rhs) != 1 {
			return false
		}
		id, ok := call.Fun.(*ast.Ident)
		return ok && id.Name == "append" && outlives(as.Lhs[0], body)
	})
}

// outlives reports whether the variable was declared before the loop. A slice
// inside a map, keyed like the loop, has no order across keys.
func outlives(target ast.Expr, body *ast.BlockStmt) bool {
	switch target := target.(type) {
	case *ast.Ident:
		// Obj is nil for a name that this file does not declare, such as a package's variable from another file.
		return target.Obj == nil || target.Obj.Pos() < body.Pos()
	case *ast.SelectorExpr:
		return outlives(target.X, body)
	}
	return false
}

// sorts reports whether a function puts anything in order.
func sorts(f *file, body *ast.BlockStmt) bool {
	return contains(body, func(e *ast.SelectorExpr) bool {
		pkg, name, imported := f.selected(e)
		return imported && (pkg == "sort" || (pkg == "slices" && strings.HasPrefix(name, "Sort")))
	})
}
