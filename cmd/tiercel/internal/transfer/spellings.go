package transfer

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/text/unicode/norm"
)

// Spellings finds the names of a download that would be one local file. The default file systems of macOS and Windows
// ignore case, and that of macOS also the Unicode form. The zero value is ready to use, by one goroutine.
type Spellings struct {
	first    map[string]string // by the folded name
	distinct bool              // the file system distinguishes all names
}

// probeAfter is the number of names from which it pays to ask the file system whether they need to be kept.
const probeAfter = 10_000

// fold returns the same text for all names that some file system takes for one.
func fold(name string) string { return strings.ToLower(strings.ToUpper(norm.NFD.String(name))) }

// Claim returns an error if a name leads to the same file in root as an earlier one, or as a temporary one may.
func (s *Spellings) Claim(root *os.Root, name string) error {
	if err := checkNotTemporary(name); err != nil {
		return err
	}
	// Probe once. If the file system distinguishes both case and Unicode form, the names need no memory.
	if len(s.first) == probeAfter && distinguishes(root, "a", "A") && distinguishes(root, "\u00e9", "e\u0301") {
		s.first = nil
		s.distinct = true
	}
	if s.distinct {
		return nil
	}
	folded := fold(name)
	first, taken := s.first[folded]
	if !taken {
		if s.first == nil {
			s.first = map[string]string{}
		}
		s.first[folded] = name
		return nil
	}
	// The folded names are equal, which matters only if this file system does not distinguish the two.
	same, err := sameName(root, first, name)
	if same {
		return fmt.Errorf("%s and %s would be one file on this file system; choose one that distinguishes them",
			shown(first), shown(name))
	}
	return err
}

func distinguishes(root *os.Root, a, b string) bool {
	same, err := sameName(root, a, b)
	return !same && err == nil
}

// sameName reports whether two names are one file in root: it creates a in a temporary directory, and looks for b.
// Tests replace it, because Linux distinguishes all names.
var sameName = func(root *os.Root, a, b string) (bool, error) {
	dir := TemporaryName(rand.Text())
	created := root.MkdirAll(filepath.Join(dir, a), 0o700)
	_, missing := root.Lstat(filepath.Join(dir, b))
	removeErr := root.RemoveAll(dir)
	return missing == nil, cmp.Or(created, removeErr)
}
