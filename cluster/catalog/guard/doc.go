// Package guard says which guards a file must pass before it becomes visible, and which routes are exempt from which
// guard (docs/design.md "Guards of files"). namespace.State.AdmitFile applies them. Read first: guard.go.
//
// It imports cluster/model and messages.
package guard
