//go:build !unix

package transfer

import (
	"io/fs"
	"os"
)

// lockFile cannot lock on this platform, so every run uses a separate file.
func lockFile(*os.File) (bool, error) { return false, nil }

func waitForLock(*os.File) error { return nil }

func sameOwner(*os.File, fs.FileInfo) bool { return true }
