package procs

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
)

// defaultCapacityBytes is the capacity of all disks of a node together.
const defaultCapacityBytes = 12 << 30

// diskEighths divides a node's capacity among its disks. They are unequal, so that no rule passes by symmetry.
var diskEighths = [...]int64{3, 5}

// flags returns the drill's own flags for the node.
func (n *Node) flags() []string {
	if argsOf := n.cluster.opt.ArgsOf; argsOf != nil {
		return slices.Concat(n.cluster.opt.Args, argsOf(n.number))
	}
	return n.cluster.opt.Args
}

// defaultDisks returns the directories of the disks that the cluster provides. There are none with Options.OneDisk, or
// if the drill names its own.
func (n *Node) defaultDisks(flags []string) (dirs []string) {
	named := func(flag string) bool { return flag == "--disk" || strings.HasPrefix(flag, "--disk=") }
	if n.cluster.opt.OneDisk != "" || slices.ContainsFunc(flags, named) {
		return nil
	}
	for i := range diskEighths {
		dirs = append(dirs, fmt.Sprintf("%s-%c", n.dir, 'a'+i))
	}
	return dirs
}

func (n *Node) diskArgs(dirs []string) (args []string) {
	capacity := int64(defaultCapacityBytes)
	if of := n.cluster.opt.CapacityOf; of != nil {
		capacity = of(n.number)
	}
	for i, dir := range dirs {
		args = append(args, "--disk", fmt.Sprintf("%s,capacity=%d", dir, capacity/8*diskEighths[i]))
	}
	return args
}

// Disks returns the directories that hold the node's content, unless the drill has named its own with --disk.
func (n *Node) Disks() []string {
	if dirs := n.defaultDisks(n.flags()); dirs != nil {
		return dirs
	}
	return []string{n.dir}
}

// Erase removes the data directory and the disks of a stopped node.
func (n *Node) Erase() error {
	err := os.RemoveAll(n.dir)
	for _, dir := range n.Disks() {
		err = errors.Join(err, os.RemoveAll(dir))
	}
	return err
}

// createDirs creates the data directory and the disks, and gives them to the node's user.
func (n *Node) createDirs(disks []string) error {
	for _, dir := range append([]string{n.dir}, disks...) {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return err
		}
		if uid := int(n.UID()); uid != 0 {
			if err := os.Chown(dir, uid, uid); err != nil {
				return err
			}
		}
	}
	return nil
}
