package release

import (
	"fmt"
	"regexp"
)

var generatedName = regexp.MustCompile(`^commit-[0-9a-f]{12}$`)

// GeneratedName returns the stored name of a pushed commit, which is derived from texts that identify the push.
func GeneratedName(texts ...string) string { return "commit-" + Hash(texts...)[:12] }

// IsGeneratedName reports whether a name has the form of GeneratedName.
func IsGeneratedName(name string) bool { return generatedName.MatchString(name) }

// Label returns the ref by which people know a release, and which all messages use. A generated name cannot be derived
// from the id that the push has returned, so the beginning of that id takes its place.
func Label(name, id string) string {
	if IsGeneratedName(name) && id != "" {
		return fmt.Sprintf("%.8s", id)
	}
	return name
}
