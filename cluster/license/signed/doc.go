// Package signed is the text form of a licence: a few lines that a person can read, the
// last of which is an Ed25519 signature (RFC 8032) over all before it.
//
// It owns the format, its limits and the trusted key. A program built with a release key trusts only that key. Other
// builds trust only the development key, whose private half is in this package so that anyone can try every level. Each
// kind of refusal has its own reason (errors.go).
//
// Invariants: Verify returns only licences signed by the trusted key; a text has exactly one form, so what was signed
// is what is read; a broken release key never falls back to the development key.
//
// The catalog cannot import it: licences are verified when they are proposed, never in
// apply. Imports cluster/license for the levels. Read first: text.go, verify.go.
package signed
