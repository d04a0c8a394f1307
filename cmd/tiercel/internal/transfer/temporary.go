package transfer

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// Commands that write local files keep unfinished ones in the same directory, under names that are the same in each
// run. A stored file with such a name would be mistaken for the unfinished content of another file. So these names are
// reserved: no download writes a stored file under one, and no upload of a directory stores one.
const (
	temporaryPrefix = ".tiercel-"
	partSuffix      = ".part"
	// extractSuffix was used by "backup extract" of release 0.1.
	extractSuffix = ".tmp"
)

// TemporaryName returns a reserved name for an unfinished file or directory.
func TemporaryName(id string) string { return temporaryPrefix + id + partSuffix }

// isTemporary reports whether some file system takes one element of a path for a reserved name.
func isTemporary(element string) bool {
	element = strings.TrimRight(fold(element), ". ") // Windows ignores these at the end
	return strings.HasPrefix(element, temporaryPrefix) &&
		(strings.HasSuffix(element, partSuffix) || strings.HasSuffix(element, extractSuffix))
}

// checkNotTemporary returns an error if a relative path is a reserved name, or is below one.
func checkNotTemporary(name string) error {
	if slices.ContainsFunc(strings.Split(filepath.ToSlash(name), "/"), isTemporary) {
		return fmt.Errorf("%s has a name that is reserved for unfinished downloads; rename the stored file with "+
			"'tiercel mv', or write it to standard output", shown(name))
	}
	return nil
}
