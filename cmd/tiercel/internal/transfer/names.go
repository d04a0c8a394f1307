package transfer

import (
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"

	"tiercel/cluster/model"
)

// ErrUsage marks an invalid request, as opposed to a failed one.
var ErrUsage = errors.New("wrong usage")

func usagef(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{ErrUsage}, args...)...)
}

// ownName is the name under which a local source arrives in a directory, or ""
// when only its contents are meant.
func ownName(source string) string {
	if endsInSeparator(source) {
		return ""
	}
	switch name := filepath.Base(source); name {
	case ".", "..", "/":
		return ""
	default:
		return name
	}
}

// endsInSeparator reports whether a local path ends in a slash or, on Windows, in a backslash.
func endsInSeparator(name string) bool { return name != "" && os.IsPathSeparator(name[len(name)-1]) }

// remoteTarget is the path at which a local source arrives: of the file, or of
// the directory whose files go below it ("" for the root).
func remoteTarget(source, dst string) string {
	if name := ownName(source); name != "" && strings.HasSuffix(dst, "/") {
		return dst + name
	}
	return strings.TrimSuffix(dst, "/")
}

// checkRemote refuses a target that is not a valid path, with or without a final slash.
func checkRemote(dst string, check func(string) error) error {
	if dst == "/" {
		return nil
	}
	err := check(strings.TrimSuffix(dst, "/"))
	if e, coded := errors.AsType[*model.Error](err); coded {
		return usagef("%q: %s", dst, e.Message)
	}
	return err
}

// checkSources refuses a list of sources that do not fit the target.
func checkSources(sources []string, dst string) error {
	if err := checkRemote(dst, model.CheckPath); err != nil {
		return err
	}
	seen := map[string]string{}
	for _, source := range sources {
		switch {
		case source == "":
			return usagef("the source name is empty")
		case source == "-" && len(sources) > 1:
			return usagef("standard input (-) cannot be one of several sources")
		case source == "-" && strings.HasSuffix(dst, "/"):
			return usagef("standard input (-) has no name; DST must be the path of a file, without a / at the end")
		}
		name := ownName(source)
		if len(sources) > 1 && name != "" && !strings.HasSuffix(dst, "/") {
			return usagef("several sources need a DST that ends in /, such as %s/", dst)
		}
		// Sources such as "dir/" merge their contents into dst. putter.claim finds their collisions.
		if other, taken := seen[name]; taken && name != "" {
			return usagef("%s and %s would both become %s", other, source, dst+name)
		}
		seen[name] = source
	}
	return nil
}

// localName turns a listed path into a name relative to the directory that stands for prefix (which ends in "/"). The
// server is not trusted, so it refuses any path that could lead outside.
func localName(prefix, remote string) (string, error) {
	if err := model.CheckStoredPath(remote); err != nil {
		return "", fmt.Errorf("the server lists an invalid path: %w", err)
	}
	rel, ok := strings.CutPrefix(remote, prefix)
	if !ok || rel == "" {
		return "", fmt.Errorf("the server lists %q below %q", remote, prefix)
	}
	name, err := filepath.Localize(rel) // on Windows it rejects backslashes, which could lead to another file
	if err != nil {
		return "", fmt.Errorf("%q cannot be a local file name", rel)
	}
	return name, nil
}

// localTarget splits where a single remote file goes into directory and name.
// A DST that is a directory already counts as if it ended in "/".
func localTarget(remote, dst string, isDir bool) (dir, name string) {
	if endsInSeparator(dst) || isDir || filepath.Base(dst) == "." || filepath.Base(dst) == ".." {
		return dst, path.Base(remote)
	}
	return filepath.Dir(dst), filepath.Base(dst)
}

// localDirectory returns the local directory that receives the files below source. By the rules of the package comment,
// that is dst itself, or a subdirectory of it with the name of source.
func localDirectory(source, dst string) string {
	base := filepath.Base(dst)
	if own := !strings.HasSuffix(source, "/"); own && (endsInSeparator(dst) || base == "." || base == "..") {
		return filepath.Join(dst, path.Base(source))
	}
	return dst
}

// shown renders a name for messages: as it is when it is plain text.
func shown(name string) string {
	name = filepath.ToSlash(name)
	if quoted := fmt.Sprintf("%q", name); quoted != `"`+name+`"` {
		return quoted
	}
	return name
}
