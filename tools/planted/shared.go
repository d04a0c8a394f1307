package planted

import (
	"fmt"
	"go/ast"
	goparser "go/parser"
	"go/token"
	"maps"
	"slices"
	"strings"
)

// switchVariable is the environment variable that names the active bug of a shared build.
const switchVariable = "PLANTED_BUG"

// Share compiles all bugs that change only function bodies into one build, in which switchVariable selects one. Without
// it, each bug recompiles all packages that depend on its edit. Call it once, before Try. The method is that of Untch,
// Offutt and Harrold, "Mutation analysis using mutant schemata", 1993.
func (h *Harness) Share(bugs []Bug) error {
	sources := make(map[string]*source)
	for _, bug := range bugs {
		texts, err := h.mutate(bug)
		if err != nil {
			return fmt.Errorf("%s: %w", bug.Name, err)
		}
		mutants := make(map[*source]*source)
		for name, text := range texts {
			if sources[name] == nil {
				original, err := h.read(name)
				if err != nil {
					return err
				}
				if sources[name], err = parseSource(name, original); err != nil {
					return err
				}
			}
			// Try reports a mutant that does not parse.
			if mutant, err := parseSource(name, text); err == nil && mutant.outline() == sources[name].outline() {
				mutants[sources[name]] = mutant
			}
		}
		// An edit changes a declaration or does not parse, so Try builds this bug separately.
		if len(mutants) < len(texts) {
			continue
		}
		h.shared[bug.Name] = true
		for original, mutant := range mutants {
			original.plant(bug.Name, mutant)
		}
	}
	texts := make(map[string]string)
	for name, s := range sources {
		texts[name] = s.render()
	}
	var err error
	h.sharedOverlay, err = h.overlay(texts)
	return err
}

// source is a Go file and the text that a shared build inserts into it.
type source struct {
	text      string
	file      *ast.File
	functions []*ast.FuncDecl
	imports   []string
	active    string // a variable that holds the value of switchVariable; unique in the package
	inserts   map[token.Pos]string
}

func parseSource(name, text string) (*source, error) {
	file, err := goparser.ParseFile(token.NewFileSet(), name, text, goparser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	// The hexadecimal path makes a valid identifier that differs for each file of a package.
	s := &source{text: text, file: file, active: fmt.Sprintf("planted%x", name), inserts: map[token.Pos]string{}}
	for _, spec := range file.Imports {
		s.imports = append(s.imports, s.textOf(spec))
	}
	for _, decl := range file.Decls {
		if function, ok := decl.(*ast.FuncDecl); ok && function.Body != nil {
			s.functions = append(s.functions, function)
		}
	}
	return s, nil
}

func (s *source) textOf(node ast.Node) string {
	return s.text[node.Pos()-s.file.FileStart : node.End()-s.file.FileStart]
}

// outline returns the declarations without imports and function bodies.
func (s *source) outline() string {
	var parts []string
	for _, decl := range s.file.Decls {
		switch decl := decl.(type) {
		case *ast.FuncDecl:
			parts = append(parts, s.textOf(decl.Type))
		case *ast.GenDecl:
			if decl.Tok != token.IMPORT {
				parts = append(parts, s.textOf(decl))
			}
		}
	}
	return strings.Join(parts, "\n")
}

// plant makes each function that differs in the mutant run the mutant's body while the bug is active. That body is a
// function literal, so it has its own labels and results.
func (s *source) plant(bug string, mutant *source) {
	for _, spec := range mutant.imports {
		if !slices.Contains(s.imports, spec) {
			s.imports = append(s.imports, spec)
			s.inserts[s.file.Name.End()] += "; import " + spec
		}
	}
	for i, function := range s.functions {
		// Share has checked that the outlines are equal, so the functions correspond by position.
		body := mutant.textOf(mutant.functions[i].Body)
		if body == s.textOf(function.Body) {
			continue
		}
		call := "func() " + body + "(); return"
		if results := function.Type.Results; results != nil {
			call = "return func() " + s.textOf(results) + body + "()"
		}
		s.inserts[function.Body.Lbrace+1] += fmt.Sprintf("if %s == %q { %s };", s.active, bug, call)
	}
}

// render returns the file with all its bugs.
func (s *source) render() string {
	// The alias cannot collide with the file's own names or its own import of os.
	s.inserts[s.file.Name.End()] += `; import plantedos "os"`
	text := s.text
	// Insert from the end, so that the remaining positions stay valid.
	for _, pos := range slices.Backward(slices.Sorted(maps.Keys(s.inserts))) {
		offset := pos - s.file.FileStart
		text = text[:offset] + s.inserts[pos] + text[offset:]
	}
	return text + fmt.Sprintf("var %s = plantedos.Getenv(%q)\n", s.active, switchVariable)
}
