package config

import "strings"

// Nearest returns the candidate closest to word by edit distance, or "" when none is close enough. Ties go to the
// earlier one.
func Nearest(word string, candidates []string) string {
	normal := strings.NewReplacer("_", "-", " ", "-", ".", "-").Replace(strings.ToLower(word))
	best := ""
	bestDistance := 3 // accept at most two edits
	// Two edits would turn such a short word into almost any other, so only one is accepted.
	if len(normal) <= 3 {
		bestDistance = 2
	}
	for _, c := range candidates {
		if d := editDistance(normal, c); d < bestDistance {
			best = c
			bestDistance = d
		}
	}
	if best != "" {
		return best
	}
	// "heartbeat" for "heartbeat-interval": a whole word of the name.
	for _, c := range candidates {
		if len(normal) >= 4 &&
			(strings.HasPrefix(c, normal+"-") || strings.HasSuffix(c, "-"+normal) || strings.HasPrefix(normal, c+"-")) {
			return c
		}
	}
	return ""
}

func suggest(word string, candidates []string, render func(string) string) string {
	near := Nearest(word, candidates)
	if near == "" {
		return ""
	}
	if render != nil {
		near = render(near)
	}
	return "; did you mean " + near + "?"
}

// editDistance counts the insertions, deletions, substitutions and transpositions of bytes that turn a into b.
func editDistance(a, b string) int {
	// These are the last three rows of the distance matrix. A transposition needs the one before the last.
	before := make([]int, len(b)+1)
	last := make([]int, len(b)+1)
	row := make([]int, len(b)+1)
	for j := range last {
		last[j] = j
	}
	for i := 1; i <= len(a); i++ {
		row[0] = i
		for j := 1; j <= len(b); j++ {
			substitute := last[j-1]
			if a[i-1] != b[j-1] {
				substitute++
			}
			row[j] = min(substitute, last[j]+1, row[j-1]+1)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				row[j] = min(row[j], before[j-2]+1)
			}
		}
		before, last, row = last, row, before
	}
	return last[len(b)]
}
