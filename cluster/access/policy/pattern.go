package policy

import (
	"strings"
	"unicode/utf8"
)

const (
	// maxPasses limits the sum of the passes of a new policy's patterns.
	maxPasses = 64
	// exactBytes is the length up to which a policy within maxPasses can match every text. It exceeds any resource.
	exactBytes = 2 << 10
)

// pattern is a text in which * stands for any characters and ? for one.
type pattern struct {
	text     string
	segments []string // the text, split at each *
	// passes is how often a match may read each byte of its input. The first and the last segment are compared in
	// place and need none. The others are searched for: in one pass, or in one for each byte of a segment with a ?.
	passes int
}

func compile(text string) pattern {
	p := pattern{text: text}
	segments := strings.Split(text, "*")
	for i, segment := range segments {
		switch {
		case i == 0 || i == len(segments)-1:
		case segment == "":
			continue
		case strings.Contains(segment, "?"):
			p.passes = max(p.passes, len(segment))
		default:
			p.passes = max(p.passes, 1)
		}
		p.segments = append(p.segments, segment)
	}
	return p
}

// Matcher returns a function that reports whether a whole text matches a pattern with * and ?.
func Matcher(text string) func(string) bool { return new(compile(text)).matches }

func compileAll(texts []string) []pattern {
	patterns := make([]pattern, len(texts))
	for i, text := range texts {
		patterns[i] = compile(text)
	}
	return patterns
}

// compileActions returns patterns in lower case, because the names of actions are not case-sensitive.
func compileActions(names ...string) []pattern {
	patterns := make([]pattern, len(names))
	for i, name := range names {
		patterns[i] = compile(strings.ToLower(name))
	}
	return patterns
}

// matches never backtracks: the leftmost match of a segment leaves the most text for the segments after it.
func (p *pattern) matches(text string) bool {
	text, found := cutPrefix(text, p.segments[0])
	last := len(p.segments) - 1
	if last == 0 {
		return found && text == ""
	}
	for i := 1; i < last && found; i++ {
		text, found = cutAfter(text, p.segments[i])
	}
	return found && hasSuffix(text, p.segments[last])
}

// cutPrefix returns the rest of a text that starts with a segment.
func cutPrefix(text, segment string) (rest string, found bool) {
	for i := range len(segment) {
		size := 1
		switch {
		case text == "":
			return "", false
		case segment[i] == '?':
			_, size = utf8.DecodeRuneInString(text)
		case segment[i] != text[0]:
			return "", false
		}
		text = text[size:]
	}
	return text, true
}

// cutAfter returns the text after the first match of a segment.
func cutAfter(text, segment string) (rest string, found bool) {
	if !strings.Contains(segment, "?") {
		_, rest, found = strings.Cut(text, segment)
		return rest, found
	}
	for i := range text {
		if rest, found = cutPrefix(text[i:], segment); found {
			break
		}
	}
	return rest, found
}

// hasSuffix reports whether a text ends with a segment. It steps back by characters, because a ? may stand for several
// bytes.
func hasSuffix(text, segment string) bool {
	start := len(text)
	for range segment {
		_, size := utf8.DecodeLastRuneInString(text[:start])
		start -= size
	}
	rest, found := cutPrefix(text[start:], segment)
	return found && rest == ""
}
