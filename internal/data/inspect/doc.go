// Package inspect examines data directories and disks for `tiercel doctor`; cluster/doctor turns the findings into
// advice. It runs the same previews as `takeover` and `recover`, but through vfs.DryRun, so it writes to no directory
// and takes no lock. Only the temporary index of a large catalog is written, outside of them.
//
// Read first: inspect.go.
package inspect
