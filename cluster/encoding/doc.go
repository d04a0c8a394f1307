// Package encoding says which of a tenant's encoding rules applies to a path, and how a command changes the rules
// (docs/design.md "Encoding rules").
//
// It owns no state: cluster/catalog stores the rules, and internal/data/edge applies them. It refuses malformed rules.
//
// Read first: rules.go. It imports cluster/release, cluster/model and messages.
package encoding
