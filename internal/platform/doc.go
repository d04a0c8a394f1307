// Package platform has the operating-system calls that client commands need and that differ between Unix and Windows:
// file locks, owners, permissions, directory syncs and shell commands.
//
// It does not cover the content of data directories. They use store/vfs, and need Linux or macOS.
package platform

// Owner describes who owns a file.
type Owner struct {
	User, Group int
	Links       int // number of hard links
}
