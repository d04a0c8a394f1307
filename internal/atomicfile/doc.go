// Package atomicfile replaces a local file in one step: a reader sees the old or the new content, also after a crash.
// It never leaves a part of the new content under the file's name.
//
// Read first: write.go.
package atomicfile
