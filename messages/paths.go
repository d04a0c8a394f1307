package messages

import "fmt"

// The paths of the actors, the same on every node. Nodes address each other by them, so they are part of the protocol.
const (
	NodePath    = "node"
	MemberPath  = NodePath + "/member"
	LogPath     = NodePath + "/log"
	CatalogPath = NodePath + "/catalog"
	WorkerPath  = NodePath + "/worker"
	GatewayPath = NodePath + "/gateway"
	HistoryPath = NodePath + "/history"
	MasterPath  = NodePath + "/master"

	// The master's actors, each in a package of its name below actors/master.
	CoordinatorPath = MasterPath + "/coordinator"
	MembershipPath  = MasterPath + "/membership"
	RepairPath      = MasterPath + "/repair"
	CompactionPath  = MasterPath + "/compaction"
	QuotasPath      = MasterPath + "/quotas"
	ArchivePath     = MasterPath + "/archive"
	PlacementPath   = MasterPath + "/placement"
	LinkPath        = MasterPath + "/link"
)

// DiskPath returns the path of a disk's actor on its node.
func DiskPath(disk string) string { return WorkerPath + "/disk/" + disk }

// VolumePath returns the path of the actor of a volume on a disk.
func VolumePath(disk string, volume, generation uint64) string {
	return fmt.Sprintf("%s/disk/%s/volume/%d.%d", WorkerPath, disk, volume, generation)
}
