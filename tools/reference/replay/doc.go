// Package replay applies a log to an empty catalog, and reports what each entry did. It is compiled twice: with the
// catalog of this tree, and, as a part of tools/reference/replayer, with that of the previous release. It may
// therefore use only what both have.
//
// Read first: Run.
package replay
