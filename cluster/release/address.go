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

// Reserved reports whether a ref forms an address with every directory that has ever had a release. Plain files
// therefore cannot stand in for the current release, or for an id that this cluster has no record of.
func Reserved(ref string) bool {
	return ref == model.LatestRelease || ref == Main || model.IsReleaseID(ref)
}

// Addresses returns the first directories of a path that have the form of an address, outermost first.
func Addresses(path string) (found []Address) {
	end := 0
	for segment := range strings.SplitAfterSeq(path, "/") {
		if at := strings.LastIndexByte(segment, '@'); at > 0 && strings.HasSuffix(segment, "/") {
			a := Address{path[:end+at] + "/", segment[at+1 : len(segment)-1]}
			isRef := a.Ref == Main || model.CheckReleaseRef(a.Ref) == nil
			if isRef && model.CheckReleaseDirectory(a.Directory) == nil {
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
