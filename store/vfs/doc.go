// Package vfs is the small file-system interface that everything durable goes through, FS, and its
// three implementations: DirFS is a real directory; MemFS is simulated, and a crash drops or tears
// what was not synced, names of files included; FaultFS wraps another one and fails by script.
//
// What they promise:
//   - The three behave alike: one conformance suite runs on all of them.
//   - Contents survive a power loss after Sync, and names after SyncDir of their directory. Nothing else is guaranteed.
//   - MemFS and FaultFS do the same things for the same calls and the same seed.
//
// Read vfs.go first (the interface), then memfs_crash.go (what a crash may do).
package vfs
