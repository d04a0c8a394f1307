package dev

import (
	"fmt"
	"os"
	"path/filepath"

	"tiercel/cluster/model"
)

// MaxDisks of each node of a local cluster.
const MaxDisks = 24

// pulledSuffix is added to the directory of a failed disk.
const pulledSuffix = ".failed"

func diskDir(dir, node string, number int) string {
	return filepath.Join(dir, fmt.Sprintf("%s-disk-%d", node, number))
}

func present(name string) bool {
	_, err := os.Stat(name)
	return err == nil
}

// diskArgs gives a node at least this many disks, and returns the server's arguments for all that it has. A failed
// disk stays failed.
func diskArgs(dir, node string, atLeast int) (args []string, err error) {
	if dir, err = filepath.Abs(dir); err != nil {
		return nil, err
	}
	for number := 1; ; number++ {
		disk := diskDir(dir, node, number)
		// A failed disk keeps its argument, but gets no new directory, which the node would take for a replacement.
		if !present(disk) && !present(disk+pulledSuffix) {
			if number > atLeast {
				return args, nil
			}
			if err := os.Mkdir(disk, 0o750); err != nil {
				return nil, err
			}
		}
		args = append(args, "--disk", disk)
	}
}

// FailDisk renames the directory of a disk. To its node, that is a disk that was pulled out.
func FailDisk(dir, node string, number int) error {
	switch disk := diskDir(dir, node, number); {
	case present(disk):
		return os.Rename(disk, disk+pulledSuffix)
	case !present(disk + pulledSuffix):
		return model.Errorf(model.CodeNotFound, "find disk",
			"%s does not exist; pass the --data-dir of a 'tiercel dev --disks N'", disk)
	}
	return nil
}

// ReplaceDisk puts an empty directory in the place of a disk, and deletes the old content.
func ReplaceDisk(dir, node string, number int) error {
	if err := FailDisk(dir, node, number); err != nil {
		return err
	}
	disk := diskDir(dir, node, number)
	if err := os.Mkdir(disk, 0o750); err != nil {
		return err
	}
	return os.RemoveAll(disk + pulledSuffix)
}
