// Package linked checks which third-party code is in the tiercel binary. It has only tests.
//
// modules.txt lists the Go modules that may be linked, so that a new dependency shows up in a review. The file
// THIRD_PARTY_NOTICES in the repository's root has their licences, and those of the dashboard's libraries. Every
// package and the container image contain it. `make notices` rewrites both files.
package linked
