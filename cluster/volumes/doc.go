// Package volumes decides what must happen to the open volumes of a cluster: which take writes, and which are created,
// opened, reopened or sealed, on which disks. The master calls Plan after each round of reports from the disks, and
// carries out the actions that it returns. The package has no state.
//
// A volume is an append-only file with a copy on each of its members, or with one fragment on each if it is coded. The
// first member is the primary, which orders the writes, and the others are followers. An open volume takes writes, and
// a sealed one never does again. The volume generation grows each time that a volume is reopened.
//
// # Failures
//
// The row in the catalog is authoritative, and the disks' reports are evidence. A copy that is missing, damaged or of a
// generation that the catalog does not know is never declared lost: its volume is sealed, at least at the committed
// end. Only an intact file that is too short counts as a loss, which the catalog records in ReopenVolume. A volume of
// several members is never reopened after one of them was restarted.
//
// # Placement
//
// Each tier has ordinary volumes, and may have others for large writes, so that small writes do not wait behind those.
// A Class says which writes a volume can take, and a Pool is either the large or the other volumes of a class. A Route
// is the large writes of a class that enter the cluster through one node.
//
// A place is the rating of a set of disks: its copies, the losses that it survives, its slow disks, and its stable
// scores. Those cover only free space and the type of disk, because a volume's own writes raise load and latency. When
// a new volume would be at a clearly better place than an open one, it is created and takes over. A spread is the plan
// for the further volumes that a Pool gets under load.
//
// The package imports cluster/durability (what members survive), cluster/license, cluster/model, cluster/placement,
// cluster/tier and messages. Read plan.go, then follow.go, choose.go, place.go, large.go, spread.go, coded.go and
// archive.go.
package volumes
