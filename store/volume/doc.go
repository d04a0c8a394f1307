// Package volume keeps a disk's copies of volumes: append-only files of records under volumes/, one piece of a file in
// each record.
//
// A copy is a .vol file with the records and a .meta file with its state. Its end is where its intact records end, and
// its watermark is how far they are durable. Its generation rises when the volume is reopened; its replica generation
// tells it from earlier and later copies of the volume on this disk. A copy is broken if its .meta or its file header
// is unusable, and partial while it is received from other copies. To settle a copy is to verify it and record its
// seal. In names, "aside" means quarantine/. The members of a volume are the disks that hold it. In a coded volume,
// each member stores one erasure-coded fragment of every record. An encoded record is compressed or encrypted. A writer
// is poisoned once an error has disabled it permanently.
//
// Store has all copies, and a Writer appends to an open one. Their promises:
//   - AppendBatch places all records of a batch or none. With sync they survive a power loss.
//   - A read returns the bytes that were written, or an error that distinguishes a damaged record, a copy that is
//     behind and a missing copy.
//   - Fence permanently stops the appends of a generation, even for a writer that still has the file open.
//   - A copy of a sealed volume is complete only if its digest matches the seal.
//   - A damaged copy is reported in its State and stays where it is; other copies are not affected.
//
// Read record.go first (the bytes), then store.go and writer.go (group commit).
package volume
