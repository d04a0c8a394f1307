// Package quota holds the rules of per-tenant limits: charges for files, admission of writes, reservations for writes
// in flight, and when a tenant will be full.
//
// The ledger of reservations is soft state. cluster/catalog checks every command itself, so usage stays within the
// limit even if the ledger is lost. The ledger refuses an oversized write before its bytes are sent, and keeps room for
// admitted writes.
//
// A hold is the reservation of one write. The ledger refuses a write if its tenant's usage, with all that is reserved,
// would exceed the limit. The part of a write that replaces a file counts against the tenant's Allowance instead.
//
// Invariants: a tenant's reservation is the sum of its holds; a write has one hold however often it asks; a hold ends
// with its write, with its gateway's session, or when its lease expires.
//
// Pure: no clock (the time is passed in), one owner at a time. Read first: ledger.go.
// Imports cluster/tier, for the copies that a tier wants, and messages.
package quota
