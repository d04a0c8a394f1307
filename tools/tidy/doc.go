// Package tidy is the architecture test: `go test ./tools/tidy` parses every Go file of the module and reports every
// violation of a project rule in one run, with file:line and what to do instead.
//
// It owns the import table of ARCHITECTURE.md (imports.go), the bans that keep the server deterministic and its
// decoders limited (forbidden.go, maporder.go), the limits on size and form (limits.go, form.go, style.go), the rule
// that content needs a permit (content.go), and the rule that references stay within the repository (references.go).
// It needs no build: packages that do not compile are still checked.
//
// All exceptions are in exceptions.go. Each needs a reason, and one whose path no longer exists is itself a violation.
// Every rule has a test with a small source text that it must catch.
//
// Read first: rules.go, then exceptions.go.
package tidy
