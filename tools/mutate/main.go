package main

import (
	_ "embed"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

//go:embed equivalent.txt
var equivalentList string

var (
	files  = flag.String("files", "", "mutate only the files with these names, separated by spaces")
	tested = flag.String("tests", "", "run the tests of this package, instead of each package's own")
	run    = flag.String("run", "", "run only the tests that match this regular expression")
	skip   = flag.String("skip", "", "do not run the tests that match this regular expression")
	only   = flag.String("only", "", "try only the mutants in this file, which is the output of an earlier run")
)

func main() {
	flag.Parse()
	if flag.NArg() == 0 {
		fmt.Fprintln(os.Stderr, "usage: make mutate PKG=./cluster/durability")
		os.Exit(2)
	}
	groups := [][]string{flag.Args()}
	if *tested == "" {
		groups = slices.Collect(slices.Chunk(flag.Args(), 1))
	}
	status := 0
	for _, packages := range groups {
		survivors, err := mutate(packages)
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
		}
		if err != nil || survivors > 0 {
			status = 1
		}
	}
	os.Exit(status)
}

// mutate tries the mutants of packages that share their tests. It prints those that survive or are undecided, and
// returns their number.
func mutate(packages []string) (int, error) {
	scratch, err := os.MkdirTemp("", "mutate")
	if err != nil {
		return 0, err
	}
	defer os.RemoveAll(scratch)
	var earlier []byte
	if *only != "" {
		if earlier, err = os.ReadFile(*only); err != nil {
			return 0, err
		}
	}
	dir := packages[0]
	if *tested != "" {
		dir = *tested
	}
	mutants, err := build(scratch, dir, packages, func(name string) bool {
		return *files == "" || slices.Contains(strings.Fields(*files), name)
	})
	if err != nil {
		return 0, err
	}
	reaching, err := measure(filepath.Join(scratch, "tests"), dir, *run, *skip)
	if err != nil {
		return 0, err
	}

	wanted := countKeys(string(earlier))
	excused := countKeys(equivalentList)
	counts := map[outcome]int{}
	total := 0
	for id, m := range mutants {
		if *only != "" && wanted[key(m.String())] == 0 {
			continue
		}
		result, err := try(id, reaching[id])
		if err != nil {
			return 0, err
		}
		// An entry excuses one mutant, because a function may contain the same expression twice.
		if result == survived && excused[key(m.String())] > 0 {
			excused[key(m.String())]--
			result = equivalent
		}
		if result == undecided {
			fmt.Println("# The tests did not finish with the next mutant.")
		}
		if result == survived || result == undecided {
			fmt.Println(m)
		}
		counts[result]++
		total++
	}
	fmt.Printf("%s: %d mutants, %d killed, %d equivalent, %d survived, %d undecided\n", strings.Join(packages, " "),
		total, counts[killed], counts[equivalent], counts[survived], counts[undecided])
	return counts[survived] + counts[undecided], nil
}

var notInKey = regexp.MustCompile(`^([^:]*):\d+|[\s()]`)

// key identifies a mutant by its description without the line number, spaces and parentheses.
func key(description string) string {
	return notInKey.ReplaceAllString(description, "$1")
}

// countKeys counts the mutants in a list. Indented lines and lines that start with # are comments.
func countKeys(list string) map[string]int {
	counts := map[string]int{}
	for line := range strings.Lines(list) {
		if !strings.ContainsAny(line[:1], "# \t\n") {
			counts[key(line)]++
		}
	}
	return counts
}
