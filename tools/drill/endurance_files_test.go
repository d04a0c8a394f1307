//go:build endurance

package drill

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// readHandlesOfADisk is the size of a disk's cache of read handles. The cache gains an entry for each volume that is
// read, so it takes hours to fill, and its trend says nothing about leaks. checkReadHandles judges it by exact rules.
const readHandlesOfADisk = 256

// descriptor is an open file of a process.
type descriptor struct {
	number   int
	target   string // of the link in /proc
	readOnly bool
}

// disk returns the directory of the disk if d is a read handle of a volume.
func (d descriptor) disk() (dir string, isReadHandle bool) {
	dir, _, inVolumes := strings.Cut(d.target, "/volumes/")
	return dir, inVolumes && d.readOnly && strings.HasSuffix(strings.TrimSuffix(d.target, " (deleted)"), ".vol")
}

var descriptorFlags = regexp.MustCompile(`flags:\s+(\d+)`)

// openFiles lists the descriptors of a process. It omits those that are closed meanwhile.
func openFiles(t *testing.T, pid int) (open []descriptor) {
	entries, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
	require.NoError(t, err)
	for _, e := range entries {
		target, err := os.Readlink(fmt.Sprintf("/proc/%d/fd/%s", pid, e.Name()))
		info, _ := os.ReadFile(fmt.Sprintf("/proc/%d/fdinfo/%s", pid, e.Name())) // the match fails without it
		match := descriptorFlags.FindSubmatch(info)
		if err != nil || match == nil {
			continue
		}
		number, err := strconv.Atoi(e.Name())
		require.NoError(t, err)
		flags, err := strconv.ParseUint(string(match[1]), 8, 64)
		require.NoError(t, err)
		open = append(open, descriptor{number, target, flags&syscall.O_ACCMODE == syscall.O_RDONLY})
	}
	return open
}

// checkReadHandles requires that the lasting read handles are entries of the caches: one per file, none of a deleted
// file, and no more than a cache holds. A handle is lasting if all samples have it. Scrubs and slow reads hold other
// handles for a while.
func checkReadHandles(samples ...[]descriptor) (problems error) {
	ofFile, ofDisk := map[string]int{}, map[string]int{}
	for _, d := range samples[0] {
		closed := slices.ContainsFunc(samples, func(s []descriptor) bool { return !slices.Contains(s, d) })
		if disk, isReadHandle := d.disk(); isReadHandle && !closed {
			ofFile[d.target]++
			ofDisk[disk]++
		}
	}
	for file, handles := range ofFile {
		problems = errors.Join(problems, unless(handles == 1, "%s is open %d times", file, handles),
			unless(!strings.HasSuffix(file, " (deleted)"), "%s is still open", file))
	}
	for disk, handles := range ofDisk {
		problems = errors.Join(problems, unless(handles <= readHandlesOfADisk, "%s has %d read handles", disk, handles))
	}
	return problems
}

// countVolumes returns the number of copies on the disks of a node.
func (n *secureNode) countVolumes() (copies int) {
	for _, disk := range n.disks {
		found, err := filepath.Glob(filepath.Join(disk, "volumes", "*", "*.vol"))
		require.NoError(n.t, err)
		copies += len(found)
	}
	return copies
}

func TestEndurance_ALeakedReadHandleIsFound(t *testing.T) {
	path := filepath.Join(t.TempDir(), "volumes", "t1", "1.vol")
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o750))
	open := func(path string, flags int) *os.File {
		f, err := os.OpenFile(path, flags|os.O_CREATE, 0o600)
		require.NoError(t, err)
		t.Cleanup(func() { _ = f.Close() }) // some are closed already
		return f
	}
	sample := func() []descriptor { return openFiles(t, os.Getpid()) }

	open(path, os.O_RDWR)
	open(path, os.O_RDONLY)
	scrub, first := open(path, os.O_RDONLY), sample()
	assert.ErrorContains(t, checkReadHandles(first, sample()), "is open 2 times")
	require.NoError(t, scrub.Close())
	assert.NoError(t, checkReadHandles(first, sample()), "a writer, a cached handle, and a scrub that has ended")

	for i := range readHandlesOfADisk {
		open(fmt.Sprint(path, i, ".vol"), os.O_RDONLY)
	}
	assert.ErrorContains(t, checkReadHandles(sample()), "has 257 read handles")
	require.NoError(t, os.Remove(path))
	assert.ErrorContains(t, checkReadHandles(sample()), "(deleted) is still open")
}
