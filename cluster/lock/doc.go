// Package lock has the rules of object lock: when a version is protected, and how its lock may change (docs/design.md
// "Object lock"). The catalog applies them. No function changes its arguments, and every lock may be nil.
//
// A lock has a retention, a legal hold, or both. A retention in governance mode can be bypassed by a caller with that
// right, and one in compliance mode, the greater value, by nobody. It has two ends: UntilUnixMs on the master's date,
// and EndsMs on the expiry clock, which counts the time for which the cluster has had a master. So a date that is
// wrongly ahead does not end it. PeriodMs, which only requests have, is the time left as the receiving node saw it. A
// nil LegalHold in a request leaves the hold as it is.
//
// It imports cluster/model and messages.
package lock
