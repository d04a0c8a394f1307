package planted

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Harness tries planted bugs on one module. It may be used concurrently.
type Harness struct {
	root string // of the module, absolute
	temp string // for overlays and test binaries

	shared        map[string]bool // the names of the bugs in sharedOverlay
	sharedOverlay string

	mu       sync.Mutex
	binaries map[string]func() (string, error) // package -> its test binary with sharedOverlay
	healthy  map[string]func() error           // package, pattern, env -> does it pass?
}

// NewHarness makes a harness for the module at root that works in temp.
func NewHarness(root, temp string) (*Harness, error) {
	absolute, err := filepath.Abs(root)
	if err != nil {
		return nil, fmt.Errorf("find the module: %w", err)
	}
	return &Harness{
		root: absolute, temp: temp, shared: make(map[string]bool),
		binaries: make(map[string]func() (string, error)), healthy: make(map[string]func() error),
	}, nil
}

// Caught tells how a planted bug was caught.
type Caught struct {
	Test string // the first test that failed, or "panic"
	Line string // the first line that says why
	Seed string // the seed it named, if any
}

// String is one line for a report.
func (c Caught) String() string {
	s := c.Test
	if c.Seed != "" {
		s += ", seed " + c.Seed
	}
	if c.Line != "" {
		s += ": " + c.Line
	}
	return s
}

// Try plants one bug and returns how it was caught, or why it does not count.
func (h *Harness) Try(ctx context.Context, bug Bug) (Caught, error) {
	mutant, err := h.mutant(ctx, bug)
	if err != nil {
		return Caught{}, fmt.Errorf("the mutant does not compile, which is no catch: %w", err)
	}
	// Find the seed first, so that the run without the bug uses the same one.
	if bug.Seeds > 0 {
		if bug, err = h.withSeed(ctx, mutant, bug); err != nil {
			return Caught{}, err
		}
	}
	if err := h.passesWithout(ctx, bug); err != nil {
		return Caught{}, err
	}
	output, err := h.run(ctx, mutant, bug)
	if err != nil {
		return Caught{}, err
	}
	return classify(bug, output)
}

// mutant returns a test binary that contains the bug.
func (h *Harness) mutant(ctx context.Context, bug Bug) (string, error) {
	// Share has compiled this bug into the common binary. run activates it by its name in switchVariable.
	if h.shared[bug.Name] {
		return h.sharedBinary(ctx, bug.Package)
	}
	texts, err := h.mutate(bug)
	if err != nil {
		return "", err
	}
	overlay, err := h.overlay(texts)
	if err != nil {
		return "", err
	}
	// Name the binary after its unique overlay, because two bugs with the same name may run concurrently.
	return h.build(ctx, filepath.Base(filepath.Dir(overlay)), bug.Package, overlay)
}

// sharedBinary returns the test binary of a package in which only switchVariable activates a bug.
func (h *Harness) sharedBinary(ctx context.Context, pkg string) (string, error) {
	h.mu.Lock()
	binary, ok := h.binaries[pkg]
	if !ok {
		binary = sync.OnceValues(func() (string, error) { return h.build(ctx, "shared"+pkg, pkg, h.sharedOverlay) })
		h.binaries[pkg] = binary
	}
	h.mu.Unlock()
	return binary()
}

// withSeed adds the first seed that catches a bug to its environment. The trial then repeats the catch, so a failure
// by chance does not count. Only that seed runs without the bug, so a generous limit costs nothing.
func (h *Harness) withSeed(ctx context.Context, mutant string, bug Bug) (Bug, error) {
	var missed error
	for seed := 1; seed <= bug.Seeds; seed++ {
		one := bug
		// A simulation uses one thread. With more, the scheduler and the collector only add processor time.
		one.Env = append(slices.Clone(bug.Env), "GOMAXPROCS=1", "TIERCEL_SEED="+strconv.Itoa(seed))
		output, err := h.run(ctx, mutant, one)
		if err != nil {
			return bug, err
		}
		if _, err = classify(one, output); err == nil {
			return one, nil
		}
		if missed == nil || !output.passed { // a wrong failure says more than a pass
			missed = err
		}
	}
	return bug, fmt.Errorf("after %d seeds: %w", bug.Seeds, missed)
}

// classify decides whether the output of a mutant's test is a catch.
func classify(bug Bug, output testOutput) (Caught, error) {
	switch {
	case output.passed:
		return Caught{}, fmt.Errorf("NOT CAUGHT: %s passes although %s (%s)", bug.Run, bug.What, bug.Rule)
	case strings.Contains(output.text, "panic: test timed out"): // its stack traces could match Expect
		return Caught{}, fmt.Errorf("ran out of time, which is no catch:\n%s", tail(output.text))
	case bug.Expect != nil && !bug.Expect.MatchString(output.text):
		return Caught{}, fmt.Errorf("fails, but not as expected (%s):\n%s", bug.Expect, tail(output.text))
	}
	return output.caught(), nil
}

// read returns a file of the module.
func (h *Harness) read(name string) (string, error) {
	text, err := os.ReadFile(filepath.Join(h.root, filepath.FromSlash(name)))
	if err != nil {
		return "", fmt.Errorf("the file of the edit: %w; bring the planted bug in step with the code", err)
	}
	return string(text), nil
}

// mutate returns the text of each file that a bug edits, by name.
func (h *Harness) mutate(bug Bug) (texts map[string]string, err error) {
	texts = make(map[string]string)
	for _, e := range bug.Edits {
		text, seen := texts[e.File]
		if !seen {
			if text, err = h.read(e.File); err != nil {
				return nil, err
			}
		}
		if texts[e.File], err = e.apply(text); err != nil {
			return nil, err
		}
	}
	return texts, nil
}

// overlay writes the mutated files and the description that the go command reads.
func (h *Harness) overlay(texts map[string]string) (string, error) {
	dir, err := os.MkdirTemp(h.temp, "overlay-")
	if err != nil {
		return "", fmt.Errorf("make an overlay: %w", err)
	}
	replace := make(map[string]string)
	for name, text := range texts {
		mutated := filepath.Join(dir, strings.ReplaceAll(name, "/", "_"))
		if err := os.WriteFile(mutated, []byte(text), 0o644); err != nil {
			return "", fmt.Errorf("write the mutated file: %w", err)
		}
		replace[filepath.Join(h.root, filepath.FromSlash(name))] = mutated
	}
	description, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", fmt.Errorf("describe the overlay: %w", err)
	}
	name := filepath.Join(dir, "overlay.json")
	if err := os.WriteFile(name, description, 0o644); err != nil {
		return "", fmt.Errorf("write the overlay: %w", err)
	}
	return name, nil
}

// apply replaces the whole lines of e.Old, which must occur exactly once.
func (e Edit) apply(text string) (string, error) {
	lines := strings.Split(text, "\n")
	old := strings.Split(e.Old, "\n")
	at := 0
	n := 0
	for i := 0; i+len(old) <= len(lines); i++ {
		if slices.Equal(lines[i:i+len(old)], old) {
			at = i
			n++
		}
	}
	if n != 1 {
		return "",
			fmt.Errorf("the old text occurs %d times in %s, not once; bring the planted bug in step with the code:\n%s",
				n, e.File, e.Old)
	}
	var replacement []string
	if e.New != "" {
		replacement = strings.Split(e.New, "\n")
	}
	return strings.Join(slices.Replace(lines, at, at+len(old), replacement...), "\n"), nil
}

// build compiles the tests of a package and returns the binary. It skips vet and the debugger's tables, for speed.
func (h *Harness) build(ctx context.Context, name, pkg, overlay string) (string, error) {
	binary := filepath.Join(h.temp, strings.ReplaceAll(name, "/", "_")+".test")
	args := []string{"test", "-c", "-vet=off", "-ldflags=-s -w", "-o", binary}
	if overlay != "" {
		args = append(args, "-overlay", overlay)
	}
	cmd := exec.CommandContext(ctx, "go", append(args, pkg)...)
	cmd.Dir = h.root
	if output, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("go test -c %s: %w:\n%s", pkg, err, tail(string(output)))
	}
	return binary, nil
}

// passesWithout requires the test to run and pass without the bug, once for
// each package, pattern and environment.
func (h *Harness) passesWithout(ctx context.Context, bug Bug) error {
	h.mu.Lock()
	// Bugs that name the same test share one run of it. The lock covers only the map, so other tests run meanwhile.
	key := bug.Package + "\x00" + bug.Run + "\x00" + strings.Join(bug.Env, "\x00")
	healthy, ok := h.healthy[key]
	if !ok {
		healthy = sync.OnceValue(func() error { return h.passes(ctx, bug) })
		h.healthy[key] = healthy
	}
	h.mu.Unlock()
	return healthy()
}

func (h *Harness) passes(ctx context.Context, bug Bug) error {
	bug.Name = "" // activates no bug
	binary, err := h.sharedBinary(ctx, bug.Package)
	if err != nil {
		return fmt.Errorf("the test does not compile without the bug: %w", err)
	}
	output, err := h.run(ctx, binary, bug)
	switch {
	case err != nil:
		return err
	case !output.passed:
		return fmt.Errorf("%s in %s fails without the bug, so it proves nothing:\n%s", bug.Run, bug.Package,
			tail(output.text))
	}
	return nil
}

// testOutput is the result of one run of a test binary.
type testOutput struct {
	passed bool
	text   string
}

// killGrace is how long a test binary may keep running after its timeout.
const killGrace = time.Minute

// run runs the bug's test in its package directory. A pattern that runs no test is an error, as is a binary that cannot
// be started or was killed: neither counts as a failed test.
func (h *Harness) run(ctx context.Context, binary string, bug Bug) (testOutput, error) {
	// The binary enforces its own timeout. Allow extra time for a slow machine to start it and dump its goroutines.
	ctx, cancel := context.WithTimeout(ctx, bug.Timeout+killGrace)
	defer cancel()
	cmd := exec.CommandContext(ctx, binary, "-test.run", bug.Run, "-test.v", "-test.timeout", bug.Timeout.String())
	cmd.Dir = filepath.Join(h.root, filepath.FromSlash(bug.Package))
	cmd.Env = slices.Concat(os.Environ(), []string{"GOGC=400", switchVariable + "=" + bug.Name}, bug.Env)
	var text bytes.Buffer
	cmd.Stdout = &text
	cmd.Stderr = &text
	err := cmd.Run()
	var exit *exec.ExitError
	switch {
	case err == nil:
	case ctx.Err() != nil:
		return testOutput{}, fmt.Errorf("%s ran out of time and was killed, so it proves nothing:\n%s", bug.Run,
			tail(text.String()))
	case !errors.As(err, &exit):
		return testOutput{}, fmt.Errorf("run the test %s: %w", bug.Run, err)
	case exit.ExitCode() < 0: // Go itself exits after a panic; a signal comes from outside
		return testOutput{}, fmt.Errorf("%s was killed (%w), so it proves nothing:\n%s", bug.Run, err,
			tail(text.String()))
	}
	// A test binary succeeds if its pattern matches nothing. -test.v prints this marker for each test that starts.
	if !strings.Contains(text.String(), "=== RUN") {
		return testOutput{}, fmt.Errorf("-run %s matches no test in %s:\n%s", bug.Run, bug.Package, tail(text.String()))
	}
	return testOutput{passed: err == nil, text: text.String()}, nil
}

var (
	failedTest  = regexp.MustCompile(`(?m)^\s*--- FAIL: (\S+)`)
	failedLine  = regexp.MustCompile(`(?m)^\s*(\w+_test\.go:\d+: \S.*|Error:\s.*|panic: .*|fatal error: .*)$`)
	reasonEnd   = regexp.MustCompile(`(?m)^\s*(Test:|Diff:|--- |=== |goroutine |\w+_test\.go:\d+: )`)
	namedSeed   = regexp.MustCompile(`(?i)(?:\b|_)seed[ =:]+(0x[0-9a-f]+|\d+)`)
	whiteSpaces = regexp.MustCompile(`\s+`)
)

// mostOfAWhy is how many bytes of the reason go into a report.
const mostOfAWhy = 300

// caught reads from a failing output what failed and why.
func (o testOutput) caught() Caught {
	c := Caught{Test: "panic"}
	if m := failedTest.FindStringSubmatch(o.text); m != nil {
		c.Test = m[1]
	}
	if m := failedLine.FindStringSubmatchIndex(o.text); m != nil {
		reason := o.text[m[2]:m[3]]
		rest := o.text[m[3]:]
		if end := reasonEnd.FindStringIndex(rest); end != nil {
			reason += rest[:end[0]] // an assertion message spans several lines
		}
		c.Line = strings.TrimSpace(whiteSpaces.ReplaceAllString(reason, " "))
		c.Line = c.Line[:min(len(c.Line), mostOfAWhy)]
	}
	if m := namedSeed.FindStringSubmatch(o.text); m != nil {
		c.Seed = m[1]
	}
	return c
}

// tail is the end of a long output.
func tail(text string) string {
	const most = 4000
	if len(text) > most {
		text = "…" + text[len(text)-most:]
	}
	return text
}
