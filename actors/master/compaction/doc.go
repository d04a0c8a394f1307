// Package compaction is the master's actor that gives back the space of deleted content. It empties volumes that are
// mostly dead, small or damaged, by moving their live records to open volumes, and then drops them. It also converts
// single records to another erasure scheme, and evicts files when disks are short of space.
//
// cluster/compaction, imported as rules, makes the decisions. actors/master/repair creates the compaction and
// conversion jobs, and grants their bandwidth. Disks copy the records, so content never passes through this actor.
//
// The work has three levels. A round reads the catalog and plans, every two seconds or sooner. A pass goes through the
// live records of a few volumes, which are preferably read from one disk. A move takes one record to another volume.
//
// # States
//
// The state of a volume is in its row of the catalog:
//
//	sealed ──RetireVolume──▶ retiring ──a MoveRecord for each record──▶ emptied ──DropVolume──▶ gone
//
// No new record can be committed to a retiring volume. An emptied volume is a retiring one without live bytes. It stays
// while a reader or a backup has pinned it. Conversion moves records out of volumes without retiring them.
//
// The steps of a move are listed at moveStep. While an operator has paused the compaction job, no volume is retired or
// dropped, and its passes start no further moves.
//
// # Messages
//
// The compactor sends these requests, and receives their replies:
//
//	placement     ScoreDisks              the capacity of the disks; begins a round
//	catalog       Lookup                  the status with changed volume rows; a page of records; quotas
//	gateways      ListPins                which emptied volumes are still being read
//	repair        AskBandwidth            answered by BandwidthGranted
//	coordinator   Begin                   a target volume for a move
//	coordinator   Commit                  RetireVolume, MoveRecord, DropVolume or Evict
//	disks         CopyRecord              to the primary of the target, which sends Progress meanwhile
//	disks         ReportVolumes           how far a member of the target has synced
//
// It expects no reply to SpaceReport (coordinator), ConversionReport and FileUnread (repair), or CheckCopy and DropCopy
// (disks). The coordinator forwards VolumesInUse, which means that clients' writes are slow and moves should yield.
//
// # Invariants
//
//   - The new location of a record is committed only after every member of the target volume has synced it.
//   - A volume is dropped only after every node that responds has reported no pin on it since it was emptied. Its
//     copies are deleted only after the drop is in the log.
//   - A volume is not retired while a move to it is in flight.
//   - Nothing is planned from rows that precede this master's epoch, or from an incomplete view of the volumes.
//
// # Restart
//
// The compactor stores nothing. A restart or a new master loses the passes, the moves in flight, the backoffs and the
// answers about pins. The next round finds the retiring volumes in the catalog, and continues with the records that are
// left. A record that was copied but not committed is dead space in its target.
//
// Start reading at compactor.go (a round), then pass.go and move.go. pins.go, convert.go and evict.go add one subject
// each.
package compaction
