package platform

import (
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
)

// CheckRootMayWrite returns an error if this process runs as root, and would take a file from its owner by replacing
// it. A service that runs as that owner could then no longer start. A missing file is no error.
func CheckRootMayWrite(name string) error {
	info, err := os.Stat(name)
	if err != nil || os.Geteuid() != 0 {
		return nil //nolint:nilerr // the caller meets the error when it opens the file
	}
	owner, known := OwnerOf(info)
	if !known || owner.User == 0 || createsAs(filepath.Dir(name), owner.User) {
		return nil
	}
	who := "'#" + strconv.Itoa(owner.User) + "'"
	if u, err := user.LookupId(strconv.Itoa(owner.User)); err == nil {
		who = u.Username
	}
	return fmt.Errorf("%s belongs to the user %s, who could not use the files that root writes there; "+
		"run this with 'sudo -u %s'", filepath.Dir(name), who, who)
}

// createsAs reports whether new files in a directory get an owner, as on a file system that maps root to another user.
func createsAs(dir string, uid int) bool {
	f, err := os.CreateTemp(dir, ".owner-*")
	if err != nil {
		return true // then nothing can be replaced either
	}
	info, err := f.Stat()
	_ = f.Close()           // it is empty
	_ = os.Remove(f.Name()) // a leftover does no harm
	if err != nil {
		return false
	}
	owner, _ := OwnerOf(info)
	return owner.User == uid
}
