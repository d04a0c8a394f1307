package image

import (
	"regexp"
	"strings"
)

// The grammar is that of the OCI distribution specification, "Pulling manifests".
var (
	repositoryPattern = regexp.MustCompile(`^[a-z0-9]+((\.|_|__|-+)[a-z0-9]+)*(/[a-z0-9]+((\.|_|__|-+)[a-z0-9]+)*)*$`)
	tagPattern        = regexp.MustCompile(`^[a-zA-Z0-9_][a-zA-Z0-9._-]*$`)
)

const (
	maxRepositoryBytes = 255
	maxTagBytes        = 128
)

// NameRule tells a person which directories have a repository.
const NameRule = `the path of an image has at most 255 bytes of ASCII letters and digits, ` +
	`with "/", ".", "_", "__" or dashes between them`

// IsRepository reports whether clients accept a name for a repository.
func IsRepository(name string) bool {
	return len(name) <= maxRepositoryBytes && repositoryPattern.MatchString(name)
}

// Repository returns the name under which the releases of a directory are pulled: its path in lower case, without the
// outer slashes. It returns "" if that is no valid name.
func Repository(dir string) string {
	// strings.ToLower would also turn some other characters into ASCII letters, such as the Kelvin sign.
	name := strings.Map(func(r rune) rune {
		if r >= 'A' && r <= 'Z' {
			return r - 'A' + 'a'
		}
		return r
	}, strings.Trim(dir, "/"))
	if !IsRepository(name) {
		return ""
	}
	return name
}

// IsTag reports whether clients accept a ref of a release as a tag.
func IsTag(ref string) bool { return len(ref) <= maxTagBytes && tagPattern.MatchString(ref) }
