// Package compaction has the rules by which the master gives back the space of deleted content (docs/design.md
// "Space"). They are pure functions of a Space, which holds the volume rows, the disks and the settings.
//
// The rules choose sealed volumes to retire: those without live content, those with too much dead content, small ones
// that can be merged, and those that repair cannot restore. The master's compactor then moves their live records to
// open volumes, and drops them. Conversion moves records in the same way to change their scheme, but retires no volume.
//
// # Terms
//
//   - A scheme is either replication or an erasure code k+m. A form is a scheme in a tier. Its shape is the number of
//     members that a new volume of that form needs, and on how many hosts.
//   - A member is one disk's copy of a volume. It is verified once it is known to be complete. A member that was fenced
//     at the seal has a known length, which may be short of the volume's end.
//   - A disk is down if the log has it as failed, missing, unreachable or gone. It is offline if it does not report or
//     cannot be read at the moment. It is crowded if it is short of space, or close to that.
//   - A coded volume is unfit if too few hosts remain for its scheme, or if its tier promises more than the scheme
//     survives. A volume needs salvage if no working disk has an intact copy. Repair can restore neither, so both are
//     at risk. The compaction of a volume is urgent if it is at risk, or on a disk that is short of space.
//
// # Invariants
//
//   - For each disk and form, at most MaxRetiring volumes with MaxRetiringBytes are retiring. Unfit volumes, and those
//     that may wait for a disk without room, each have the same limit again. Volumes that need salvage have none.
//   - Except for salvage and unfit volumes, a volume that is not verified yet, or has a lost range, is retired only if
//     it has no live content.
//
// plan.go chooses the volumes, and merges.go limits how often a record is merged. target.go says where a record may
// move, and conversion.go when it moves to change its scheme. space.go accounts for dead and pinned space, and says how
// much to evict. pins.go says what a backup holds, and yield.go how moves yield to clients.
//
// Imports cluster/durability (what members survive), cluster/license, cluster/model, cluster/placement (which disks are
// short of space), cluster/tier and messages.
package compaction
