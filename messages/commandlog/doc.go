// Package commandlog records the commands that tests apply to catalogs, and reads them back. tools/reference replays
// these logs on the catalog of the previous release. It is for tests only.
//
// A file holds the logs of one test process, as a gob stream in which their entries are interleaved. The format is not
// stable: the files are recorded again for each comparison.
//
// Read first: Record.
package commandlog
