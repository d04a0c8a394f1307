// Package access defines bearer tokens and S3 keys: their format, role, tenant and expiry. A table stores only the hash
// of a token, never the token itself.
//
// One invalid entry makes the whole table invalid. A partly loaded table would mislead the operator about which tokens
// work.
//
// A secret is 256 random bits, so an unsalted SHA-256 is enough to keep it: there is
// nothing to guess that a slow hash would protect.
//
// Read first: decide.go, which decides the requests of all interfaces; then operations.go and table.go.
package access
