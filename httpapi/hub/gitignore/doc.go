// Package gitignore matches the paths of a push against a .gitignore, with a limit on the work. It reads no files.
//
// Read first: ignore.go.
package gitignore
