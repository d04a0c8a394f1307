package datadir

import (
	"errors"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
	"tiercel/store/vfs"
)

const (
	diskFile      = "disk.yaml"
	spareDiskFile = "disk.spare.yaml" // a copy of diskFile
	diskFileTitle = "# The identity of this disk. Written by tiercel; the checksum covers every field.\n"
	opDisk        = "open disk"
)

// DiskFile is disk.yaml: the durable identity of a disk other than the data directory.
type DiskFile struct {
	// Format is a version of model.ContentFormat. No volume on the disk has a newer one, so it never falls.
	Format       uint32          `yaml:"format"`
	ClusterID    model.ClusterID `yaml:"cluster_id"`
	NodeID       model.NodeID    `yaml:"node_id"`
	DiskID       string          `yaml:"disk_id"`
	Incarnation  uint64          `yaml:"incarnation"`   // at least that of the node when it last wrote this file
	HighestEpoch model.Epoch     `yaml:"highest_epoch"` // the disk refuses orders of older epochs
	// AdoptedFrom is the id that the disk had before its last adoption, or "".
	AdoptedFrom string `yaml:"adopted_from,omitempty"`
	// Mounts is a copy of NodeFile.Mounts, for a node that has lost its data directory.
	Mounts []Mount `yaml:"mounts,omitempty"`
}

// Mount is a path at which a node has had a disk.
type Mount struct {
	Path string `yaml:"path"`
	// MountPoint and Subdir say on which file system the last disk at the path was (disks.Place). They tell a new,
	// empty disk from a directory whose disk is not mounted.
	MountPoint string `yaml:"mount_point,omitempty"`
	Subdir     string `yaml:"subdir,omitempty"`
	// Added is true if the path was added to the running node, and is not in its configuration.
	Added         bool   `yaml:"added,omitempty"`
	DiskType      string `yaml:"disk_type,omitempty"`
	CapacityBytes uint64 `yaml:"capacity_bytes,omitempty"`
}

// KnownDisk is a disk that a node has opened.
type KnownDisk struct {
	ID          string `yaml:"id"`
	Path        string `yaml:"path"`              // at which it was last opened
	Incarnation uint64 `yaml:"incarnation"`       // in its disk.yaml at that time
	Removed     bool   `yaml:"removed,omitempty"` // from the cluster; it may still be mounted
}

func (f DiskFile) write(fsys vfs.FS) error {
	data, err := encodeYAML(diskFileTitle, f)
	for _, name := range []string{spareDiskFile, diskFile} { // in this order, the spare never has an older epoch
		if err == nil {
			err = files.Replace(fsys, name, data)
		}
	}
	return files.Unavailable(err, opDisk, "disk.yaml cannot be written")
}

func decodeDiskFile(data []byte) (*DiskFile, error) {
	var y DiskFile
	err := decodeYAML(data, &y)
	// The format is checked before err, so that a disk of another format is not reported as damaged.
	if y.Format != 0 {
		if err := model.ContentFormat.Check(opDisk, "the disk (file disk.yaml)", y.Format); err != nil {
			return nil, err
		}
	}
	if err != nil || y.DiskID == "" || !isID(string(y.NodeID), "n-") {
		return nil, model.Errorf(model.CodeCorrupt, opDisk, "disk.yaml is damaged; replace the disk, or erase it")
	}
	return &y, nil
}

// Content is what a directory holds. If both fields are empty, it can become a new disk.
type Content struct {
	Disk    *DiskFile
	Foreign []string // the entries of a directory without disk.yaml
}

// ExamineDisk reads a directory and changes nothing. It returns invalid_argument for a disk of another format, corrupt
// for a damaged disk.yaml without an intact spare, and unavailable if reading fails.
func ExamineDisk(fsys vfs.FS) (c Content, err error) {
	c.Disk, err = readDiskFile(fsys, diskFile)
	if c.Disk == nil && err == nil {
		c.Foreign, err = foreignFiles(fsys, ".")
		err = files.Unavailable(err, opDisk, "the directory cannot be listed")
	}
	// A disk with neither disk.yaml nor volumes was erased, even if the spare is left.
	inVolumes := func(name string) bool { return strings.HasPrefix(name, files.VolumesDir+"/") }
	// So the spare is used only if disk.yaml is damaged, or is missing while volumes are there.
	if model.CodeOf(err) == model.CodeCorrupt || slices.ContainsFunc(c.Foreign, inVolumes) {
		if spare, _ := readDiskFile(fsys, spareDiskFile); spare != nil { // otherwise the first finding stands
			return Content{Disk: spare}, nil
		}
	}
	return c, err
}

// readDiskFile returns nil and no error if the file does not exist.
func readDiskFile(fsys vfs.FS, name string) (*DiskFile, error) {
	f, err := fsys.OpenDirect(name) // the page cache would hide a dead device
	var data []byte
	if err == nil {
		data, err = io.ReadAll(io.NewSectionReader(f, 0, maxNodeFile))
		if err = errors.Join(err, f.Close()); err == nil {
			return decodeDiskFile(data)
		}
	} else if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return nil, files.Unavailable(err, opDisk, "%s cannot be read", name)
}

// foreignFiles lists the entries below dir, except for the remains of an emptied disk or of an interrupted FormatDisk.
// Files in volumes/ are listed too, which lets ExamineDisk recognize a disk that has lost only its disk.yaml.
func foreignFiles(fsys vfs.FS, dir string) (foreign []string, err error) {
	ownDirs := withTierDirs(files.TmpDir, files.VolumesDir, files.QuarantineDir)
	// files.Replace writes the two YAML files to tmp/ first. The last two names are those of the probes in probe.go.
	harmless := []string{
		lockFile, dirLostFound, spareDiskFile, "tmp/" + spareDiskFile, "tmp/" + diskFile, "tmp/probe", "tmp/sync",
	}
	names, err := fsys.List(dir)
	for _, name := range names {
		switch p := path.Join(dir, name); {
		case strings.HasSuffix(name, "/") && slices.Contains(ownDirs, p):
			below, err := foreignFiles(fsys, p)
			if err != nil {
				return nil, err
			}
			foreign = append(foreign, below...)
		case !slices.Contains(harmless, p):
			foreign = append(foreign, p)
		}
	}
	return foreign, err
}
