package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// build compiles the tests in the directory tested, with the mutants of the selected files of the packages. The index
// of a mutant in the result is its id. All output goes to the directory scratch.
func build(scratch, tested string, packages []string, selected func(name string) bool) ([]mutant, error) {
	var all []mutant
	sources := map[string]string{}
	for _, dir := range packages {
		paths, err := filepath.Glob(filepath.Join(dir, "*.go"))
		if err != nil {
			return nil, err
		}
		for _, path := range paths {
			if strings.HasSuffix(path, "_test.go") || !selected(filepath.Base(path)) {
				continue
			}
			mutants, pkg, err := findMutants(path)
			if err != nil {
				return nil, err
			}
			if sources[path], err = instrument(path, mutants, len(all)); err != nil {
				return nil, err
			}
			all = append(all, mutants...)
			sources[filepath.Join(dir, "mutant_switch.go")] = fmt.Sprintf(switchSource, pkg, len(all))
		}
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("the selected files of %s have no conditions", strings.Join(packages, " "))
	}

	replace := map[string]string{}
	for path, source := range sources {
		replace[path] = filepath.Join(scratch, strings.ReplaceAll(path, "/", "_"))
		if err := os.WriteFile(replace[path], []byte(source), 0o600); err != nil {
			return nil, err
		}
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return nil, err
	}
	if err := os.WriteFile(filepath.Join(scratch, "overlay.json"), overlay, 0o600); err != nil {
		return nil, err
	}
	output, err := exec.Command("go", "test", "-c", "-vet=off", "-gcflags=-dwarf=false", "-ldflags=-s -w", "-overlay",
		filepath.Join(scratch, "overlay.json"), "-o", filepath.Join(scratch, "tests"), tested).CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("the mutants do not compile: %w\n%s", err, output)
	}
	return all, nil
}

// A test is a top-level test, with the time that it takes without a mutant.
type test struct {
	binary, dir, name string
	cpu, elapsed      time.Duration
}

// slowTest is the processor time above which a test is reported as a candidate for SKIP.
const slowTest = 300 * time.Millisecond

var reachedLine = regexp.MustCompile(`reached mutant (\d+)\n`)

// measure runs each test that matches run and not skip without a mutant. It returns the tests that reach each mutant,
// the cheapest first.
func measure(binary, dir, run, skip string) (map[int][]test, error) {
	skipped, err := regexp.Compile(cmp.Or(skip, "^$"))
	if err != nil {
		return nil, err
	}
	names, err := exec.Command(binary, "-test.list", cmp.Or(run, ".")).Output()
	if err != nil {
		return nil, fmt.Errorf("listing the tests of %s: %w", dir, err)
	}
	reaching := map[int][]test{}
	for _, name := range strings.Fields(string(names)) {
		if strings.HasPrefix(name, "Benchmark") || skipped.MatchString(name) {
			continue
		}
		command := exec.Command(binary, "-test.run", "^"+name+"$")
		command.Dir = dir
		start := time.Now()
		output, err := command.CombinedOutput()
		if err != nil {
			return nil, fmt.Errorf("%s fails without a mutant: %w\n%s", name, err, reachedLine.ReplaceAll(output, nil))
		}
		t := test{binary: binary, dir: dir, name: name, elapsed: time.Since(start),
			cpu: command.ProcessState.UserTime() + command.ProcessState.SystemTime()}
		if t.cpu > slowTest {
			fmt.Printf("# %s takes %.1f s for each survivor that it reaches\n", name, t.cpu.Seconds())
		}
		for _, match := range reachedLine.FindAllSubmatch(output, -1) {
			id, _ := strconv.Atoi(string(match[1])) // The pattern allows only digits.
			reaching[id] = append(reaching[id], t)
		}
	}
	for _, tests := range reaching {
		slices.SortFunc(tests, func(a, b test) int { return cmp.Compare(a.cpu, b.cpu) })
	}
	return reaching, nil
}

type outcome int

const (
	killed     outcome = iota // a test failed, or exceeded its limit on processor time or memory
	undecided                 // the tests did not finish: either they are blocked, or the machine is too busy
	survived                  // all tests passed
	equivalent                // it survived, and equivalent.txt says why
)

// try runs the tests with one mutant, until one of them fails. Most mutants fail the cheapest test, and starting a
// process costs more than most tests, so the tests run in batches of growing size.
func try(id int, tests []test) (outcome, error) {
	for size := 1; len(tests) > 0; size *= 4 {
		batch := tests[:min(size, len(tests))]
		tests = tests[len(batch):]
		if result, err := tryBatch(id, batch); result != survived {
			return result, err
		}
	}
	return survived, nil
}

func tryBatch(id int, tests []test) (outcome, error) {
	var names []string
	var cpu, elapsed time.Duration
	for _, t := range tests {
		names = append(names, t.name)
		cpu += t.cpu
		elapsed += t.elapsed
	}
	// A mutant may loop, allocate or block forever. The limit on processor time ends a loop early even on a busy
	// machine, where the limit on elapsed time must be generous.
	cpuLimit := (2*time.Second + 5*cpu).Truncate(time.Second)
	limits := fmt.Sprintf(`ulimit -t %.0f; ulimit -d 4000000; exec "$@"`, cpuLimit.Seconds())
	command := exec.Command("sh", "-c", limits, "sh", tests[0].binary, "-test.failfast",
		"-test.run", "^("+strings.Join(names, "|")+")$", "-test.timeout", (time.Minute + 10*elapsed).String())
	command.Dir = tests[0].dir
	command.Env = append(os.Environ(), "MUTANT="+strconv.Itoa(id), "GOMAXPROCS=1", "GOGC=400")
	output, err := command.CombinedOutput()
	state := command.ProcessState
	if state == nil {
		return undecided, err
	}
	// The kernel's account of the processor time is not exact.
	looped := state.UserTime()+state.SystemTime() > cpuLimit*3/4
	return classify(state.ExitCode(), string(output), looped), nil
}

// classify interprets the end of a test process. The exit code is -1 if a signal ended it. Elapsed time never kills a
// mutant, because it depends on the load of the machine.
func classify(exitCode int, output string, looped bool) outcome {
	switch {
	case exitCode == 0:
		return survived
	case exitCode == -1 && !looped, strings.Contains(output, "panic: test timed out"):
		return undecided
	}
	return killed
}
