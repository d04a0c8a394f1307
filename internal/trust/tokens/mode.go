package tokens

import (
	"os"

	"tiercel/internal/platform"
)

// OthersAccess returns the permissions of a file that apply to other users. They do not include that root lets the
// primary group of this process read it: Kubernetes gives secrets to a pod in that way.
func OthersAccess(info os.FileInfo) os.FileMode {
	owner, ok := platform.OwnerOf(info)
	if !ok {
		return platform.Permissions(info) & 0o077
	}
	return othersAccess(info.Mode(), ids{owner.User, owner.Group}, ids{os.Geteuid(), os.Getegid()})
}

type ids struct{ user, group int }

func othersAccess(mode os.FileMode, file, process ids) os.FileMode {
	if file.user == 0 && process.user != 0 && file.group == process.group {
		return mode & 0o037
	}
	return mode & 0o077
}
