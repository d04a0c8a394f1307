package release

import (
	"strings"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// The kinds of addresses. Each is the first segment after Store.
const (
	KindFile = "files"
	KindName = "names"
)

// Below returns the stored prefix of the releases of all directories that begin with a prefix.
func Below(prefix string) string { return model.ReleasesDir + strings.TrimPrefix(prefix, "/") }

// Store returns the prefix of all addresses of a directory's releases.
func Store(dir string) string { return Below(dir) + model.ReleaseSegment + "/" }

// FilesDir returns the stored directory with the files of a release.
func FilesDir(dir, key string) string { return Store(dir) + KindFile + "/" + key + "/" }

// NamePath returns the address of a release. An empty name gives the prefix for all of a directory.
func NamePath(dir, name string) string { return Store(dir) + KindName + "/" + name }

// FilePath returns the stored path of a user's path or prefix, which must be within the release's directory.
func FilePath(r *messages.Release, path string) string {
	return FilesDir(r.Directory, r.Key) + strings.TrimPrefix(path, r.Directory)
}

// Place is a parsed stored path.
type Place struct {
	Directory, Kind string
	Key             string // the name for KindName, the release's key for KindFile
	Relative        string // of KindFile: the file's path within the directory
}

// Parse splits a stored path. It reports false if the path is not in a directory's store.
func Parse(stored string) (p Place, ok bool) {
	if !model.InReleasesDir(stored) {
		return p, false
	}
	dir, rest, ok := strings.Cut(stored[len(model.ReleasesDir)-1:], "/"+model.ReleaseSegment+"/")
	p.Directory = dir + "/"
	p.Kind, rest, _ = strings.Cut(rest, "/")
	p.Key, p.Relative, _ = strings.Cut(rest, "/")
	return p, ok
}

// UserPath returns the path at which users see a file of a release. It returns any other path unchanged.
func UserPath(stored string) string {
	if p, ok := Parse(stored); ok && p.Kind == KindFile {
		return p.Directory + p.Relative
	}
	return stored
}

// IsMarker reports whether a path is that of an S3 directory marker, which is no file of a release.
func IsMarker(path string) bool { return strings.HasSuffix(path, "/"+model.DirectoryMarker) }
