// Package warning declares the warnings of /cluster/status: for each a stable code, a severity and the command that
// helps. The code that finds a problem writes the text, as "what is wrong; what to do".
//
// A test keeps docs/operations/warnings.md in step. Read first: kinds.go.
package warning
