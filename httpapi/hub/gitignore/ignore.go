package gitignore

import (
	"path"
	"slices"
	"strings"

	"tiercel/cluster/model"
)

// MaxBytes limits a .gitignore.
const MaxBytes = 64 << 10

// maxIgnoreWork limits the characters that one Ignore compares, in the worst case.
const maxIgnoreWork = 200_000_000

// ErrTooLarge means that a .gitignore exceeds a limit.
var ErrTooLarge = model.Errorf(model.CodeTooLarge, "commit",
	"the .gitignore has too many patterns; push a shorter one, and use ignore_patterns")

// Ignore applies the .gitignore at the root of a repository, as gitignore(5) describes it.
type Ignore struct {
	patterns []pattern
	work     int
}

type pattern struct {
	segments                 []string
	negated, onlyDirectories bool
}

// Parse reads a .gitignore. A malformed pattern matches nothing.
func Parse(text string) *Ignore {
	ignore := &Ignore{}
	for line := range strings.Lines(text) {
		if line = strings.TrimRight(line, " \r\n"); line == "" || line[0] == '#' {
			continue
		}
		var p pattern
		line, p.negated = strings.CutPrefix(line, "!")
		line, p.onlyDirectories = strings.CutSuffix(line, "/")
		// A pattern without a slash, except at its end, matches at any depth. Any other begins at the root.
		if !strings.Contains(line, "/") {
			line = "**/" + line
		}
		if strings.HasSuffix(line, "/**") { // matches only inside the directory
			line += "/*"
		}
		// Git negates a character class with "[!", and path.Match with "[^".
		p.segments = strings.Split(strings.ReplaceAll(strings.TrimPrefix(line, "/"), "[!", "[^"), "/")
		ignore.patterns = append(ignore.patterns, p)
	}
	return ignore
}

// Matches reports whether a file, or a directory above it, is ignored. It returns ErrTooLarge once all calls together
// have exceeded maxIgnoreWork.
func (g *Ignore) Matches(file string) (bool, error) {
	names := strings.Split(file, "/")
	// Index i of both is about the path of the first i names. matched says whether the segments of the pattern so far
	// match that path, and ignored has the verdict of the last pattern that has matched it.
	ignored := make([]bool, len(names)+1)
	matched := make([]bool, len(names)+1)
	for _, p := range g.patterns {
		clear(matched)
		matched[0] = true
		for _, segment := range p.segments {
			// The client chooses both patterns and paths, so charge an estimate of the cost before each comparison. A
			// "*" can make path.Match try the segment at every position.
			g.work += (len(segment) + 8) * len(names)
			if segment != "**" && strings.Contains(segment, "*") {
				g.work += len(segment) * len(file)
			}
			if g.work > maxIgnoreWork {
				return false, ErrTooLarge
			}
			advance(matched, segment, names)
		}
		for i := range matched {
			// Only the whole path, at i == len(names), is a file. The shorter ones are directories.
			if matched[i] && (i < len(names) || !p.onlyDirectories) {
				ignored[i] = !p.negated
			}
		}
	}
	// As in Git, a negated pattern cannot bring back a file whose directory is ignored.
	return slices.Contains(ignored[1:], true), nil
}

// advance extends the matches of a pattern by its next segment.
func advance(matched []bool, segment string, names []string) {
	if segment == "**" {
		for i := range names {
			matched[i+1] = matched[i+1] || matched[i]
		}
		return
	}
	// Any other segment consumes exactly one name. Going backward, each entry is read before it is overwritten.
	for i, name := range slices.Backward(names) {
		matched[i+1] = false
		if matched[i] {
			matched[i+1], _ = path.Match(segment, name) // false if it is malformed
		}
	}
	matched[0] = false
}
