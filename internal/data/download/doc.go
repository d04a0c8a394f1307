// Package download reads one version of a file, for every protocol. It pins the content, and looks it up again if
// compaction or a change of tier has moved it (docs/design.md, invariant 13).
//
// Read first: source.go, follow.go.
package download
