package tidy

import (
	"cmp"
	"fmt"
	"slices"
)

// Violation is one place that breaks a rule.
type Violation struct {
	Path string // relative to the root
	Line int    // 1 for the whole file
	Rule string // name in the table of rules
	Text string // what is wrong and what to do instead
}

// String renders a violation so that an editor can jump to it.
func (v Violation) String() string {
	return fmt.Sprintf("%s:%d: %s: %s", v.Path, v.Line, v.Rule, v.Text)
}

// rule is one named check.
type rule struct {
	name  string
	check func(t *Tree) []Violation
}

// rules lists all checks. Exceptions and reports refer to them by name.
var rules = []rule{
	{"imports", checkImports},
	{"clock", forbid("clock")},
	{"random", forbid("random")},
	{"lock", forbid("lock")},
	{"file", forbid("file")},
	{"network", forbid("network")},
	{"goroutine", checkGoroutines},
	{"callback", forbid("callback")},
	{"body", checkBodies},
	{"future", checkFutures},
	{"decoder", forbid("decoder")},
	{"proposal", checkProposals},
	{"map-order", checkMapOrder},
	{"content", checkContent},
	{"print", checkPrints},
	{"file-length", checkFileLengths},
	{"package-size", checkPackageSizes},
	{"function-length", checkFunctionLengths},
	{"width", checkWidths},
	{"mixed-condition", checkMixedConditions},
	{"assignment", checkAssignments},
	{"error-chain", checkErrorChains},
	{"doc", checkDocs},
	{"reference", checkReferences},
	{"marker", checkMarkers},
	{"skip", checkSkips},
	{"sleep", checkSleeps},
}

// Check applies every rule to the tree, and returns the violations that no exception covers, sorted by file and line.
// It also reports exceptions that lack a reason, or name a path or a rule that does not exist.
func Check(t *Tree) []Violation {
	return check(t, exceptions)
}

func check(t *Tree, table []exception) []Violation {
	var found []Violation
	for _, r := range rules {
		for _, v := range r.check(t) {
			if v.Rule = r.name; !excepted(table, v) {
				found = append(found, v)
			}
		}
	}
	found = append(found, staleExceptions(t, table)...)
	slices.SortFunc(found, func(a, b Violation) int {
		return cmp.Or(cmp.Compare(a.Path, b.Path), cmp.Compare(a.Line, b.Line), cmp.Compare(a.Rule, b.Rule))
	})
	return found
}
