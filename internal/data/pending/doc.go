// Package pending keeps the content that clients of the hub have uploaded, until they commit it.
//
// Each principal has one private staging area in each repository. Its objects are named by their SHA-256, which the
// server has verified. They count toward the quota, follow the repository's rules, and expire with the area. The
// package makes no access decisions.
//
// Read first: objects.go.
package pending
