// Package placement chooses where bytes go (docs/design.md "Placement"). Files are appended to volumes, and each volume
// has its copies on a few disks, which are its members. The choice has three stages:
//
//   - Rank scores the disks for each tier, by free space, type of disk, I/O load and latency. A stable score leaves out
//     the last two, which change from moment to moment.
//   - Pick chooses the members of a volume. Filters refuse the disks that are unfit. Among the others, choose in
//     members.go adds one member at a time. It prefers a disk that the primary can reach, then one that spreads the
//     copies over hosts, racks and datacenters, then one in the Group of the other members, and then the best score.
//   - Choose selects one of the open volumes for each write.
//
// The package has no state and no randomness: the same input gives the same choice. It imports cluster/durability (what
// members survive), cluster/license (which placements are licensed), cluster/model, cluster/tier and messages.
package placement
