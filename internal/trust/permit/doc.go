// Package permit ties the use of stored content to its audit record (docs/decisions/0108-permits-for-content.md).
//
// A protocol passes each access decision to Log.Issue, which records it if an audit rule covers the path, and returns a
// Permit. Handlers open, copy and move content only through the methods of a Permit, which check that it covers the
// file. The rule "content" of tools/tidy keeps them from doing so directly. The package makes no access decisions.
//
// Read first: log.go, permit.go.
package permit
