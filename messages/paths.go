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

// VolumePath returns the path of a volume's actor, which is the same on all members.
func VolumePath(volume, generation uint64) string {
	return fmt.Sprintf("%s/volume/%d.%d", WorkerPath, volume, generation)
}
