// Package cas serves the upload requests of Xet's content-addressed storage (CAS) protocol. It keeps clients waiting
// while stored files are read, also for LFS. Package internal/data/xet stores the content; neither decides access.
//
// Read first: serve.go.
package cas
