// Package compaction empties volumes that are mostly deleted content, small or damaged, and gives their space back.
//
// A volume is first retired. A worker then copies each live extent to another volume, and the compactor commits the new
// location to the log. When no file refers to the old volume, it is dropped. cluster/compaction chooses the volumes.
// actors/master/repair keeps the compaction job and grants its bandwidth.
//
// Conversion (convert.go) moves single records to another erasure scheme in the same way, under its own job.
//
// It owns nothing durable: a new master's compactor sees in the catalog which volumes are retiring, and continues.
//
// Invariant: the new location of an extent is committed only once every member of its volume has fsynced it.
//
// Read first: compactor.go, then pass.go (the volumes of one worker) and move.go (one extent).
package compaction
