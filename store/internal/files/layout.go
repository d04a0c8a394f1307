package files

import (
	"fmt"
	"path"
	"strings"

	"tiercel/cluster/model"
	"tiercel/store/vfs"
)

// Directories of the data directory, as listed in docs/api.md "Data directory".
const (
	LogDir        = "log"
	SnapshotsDir  = "snapshots"
	VolumesDir    = "volumes"
	QuarantineDir = "quarantine"
	TmpDir        = "tmp"
)

// TierDir returns the directory of a tier's volumes.
func TierDir(tier model.Tier) string { return fmt.Sprintf("%s/t%d", VolumesDir, tier) }

// SyncAside syncs the volume directories in quarantine/. Call it before syncing volumes/: if a killed process moved a
// file, its new name must be durable before its removal from the old place is.
func SyncAside(fsys vfs.FS) error {
	names, err := fsys.List(QuarantineDir)
	for _, name := range names {
		if sub, isDir := strings.CutSuffix(name, "/"); isDir && strings.HasPrefix(sub, "volume-") && err == nil {
			err = fsys.SyncDir(path.Join(QuarantineDir, sub))
		}
	}
	return IgnoreMissing(err)
}
