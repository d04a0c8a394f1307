package release

import (
	"strings"

	"tiercel/cluster/model"
)

// maxAddresses limits the lookups that one path can cause.
const maxAddresses = 4

// Address is the read-only directory at which users find a release: /models/llm@v2/ for v2 of /models/llm/.
type Address struct{ Directory, Ref string }

// Prefix returns the address as a path that ends with "/".
func (a Address) Prefix() string { return strings.TrimSuffix(a.Directory, "/") + "@" + a.Ref + "/" }

// Reserved reports whether the address is one as soon as its directory has any release. Plain files therefore cannot
// stand in for the id of a deleted release.
func (a Address) Reserved() bool { return a.Ref == model.LatestRelease || model.IsReleaseID(a.Ref) }

// Addresses returns the first directories of a path that have the form of an address, outermost first.
func Addresses(path string) (found []Address) {
	end := 0
	for segment := range strings.SplitAfterSeq(path, "/") {
		if at := strings.LastIndexByte(segment, '@'); at > 0 && strings.HasSuffix(segment, "/") {
			a := Address{path[:end+at] + "/", segment[at+1 : len(segment)-1]}
			if model.CheckReleaseRef(a.Ref) == nil && model.CheckReleaseDirectory(a.Directory) == nil {
				found = append(found, a)
			}
		}
		end += len(segment)
		if len(found) == maxAddresses || end > model.MaxReleaseDirectoryBytes {
			break
		}
	}
	return found
}
