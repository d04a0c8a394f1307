// Package encoding says which of a tenant's encoding rules applies to a path, and how a command changes the rules
// (docs/design.md "Encoding rules").
//
// It owns no state: cluster/catalog stores the rules, and internal/data/edge applies them. It refuses malformed rules.
//
// A rule sets the erasure scheme, compression and encryption for a prefix, and the longest prefix applies as a whole.
// S3 can set only encryption (OnlyEncryption). A rule that it creates has Inherits, and follows the next shorter rule
// in all else. A guard is an admin's rule that encrypts: the rules below it must encrypt, too, and with its named key.
//
// Read first: rules.go. It imports cluster/release, cluster/model and messages.
package encoding
