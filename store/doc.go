// Package store has no code; its subpackages hold the durable state of a node. Each package owns one subject and its
// part of the data directory, and decides nothing about placement, generations or replication.
//
//	vfs       the file system below all others: real, simulated or failing
//	kv        the ordered index in memory, where the catalog lives
//	wal       the write-ahead log: log/
//	snapshot  snapshots of the catalog, and the format of its archive: snapshots/
//	volume    the volume files with the content: volumes/
//	checksum  the CRC-32C of content, in blocks
//	datadir   the data directory as a whole: its lock, layout and node.yaml
//
// They import each other only downwards: datadir uses wal and snapshot, snapshot uses kv, and all
// but kv use vfs.
//
// All packages that write files guarantee:
//   - Data acknowledged by a call with sync survives a power loss. An unacknowledged record or entry is either complete
//     or absent afterwards.
//   - A failed Sync permanently poisons its writer. Bytes that can be read but may never have reached
//     the disk are written again before they count as durable.
//   - A new name is durable only after its directory was synced; a replaced file is complete and
//     synced before the rename.
//   - Every byte read is covered by a checksum. Every decoder is strict, bounded and never panics. Damage is a
//     model.Error that names file, offset and what to do.
//   - Nothing that holds data is deleted because it is damaged.
//   - They are deterministic: they use no clock, start no goroutine and do not depend on map order.
package store
