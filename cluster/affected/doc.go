// Package affected lists the files that cannot be read, and whether their content may come back. It scans the rows of
// cluster/catalog (with cluster/catalog/storage) and classifies volumes with AvailabilityOf of cluster/replication and
// Damaged of cluster/compaction. If a part of a volume is lost, only the files in that part are affected.
//
// It uses only the catalog. All files of a damaged volume are listed, because only its workers know which records are
// bad.
//
// A file has the state of its worst piece. Read Files first. Warnings words the same facts from the totals of the
// status, with cluster/warning.
package affected
