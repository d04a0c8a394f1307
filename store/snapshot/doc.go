// Package snapshot reads and writes snapshots of the catalog under snapshots/, one file for each,
// named after the index of the last log entry that it includes.
//
// A snapshot gets its name when it is complete and durable. Load passes its pairs on in the order of their keys, and
// returns an error if a single bit differs from what was written. The caller must then discard the pairs and use an
// older snapshot. ReadPiece, WritePiece and Adopt copy a snapshot to another node. PackArchive and UnpackArchive encode
// the commit journal of the catalog's archive.
//
// Read format.go first.
package snapshot
