// Package policy parses, checks and evaluates bucket policies. docs/operations/s3-access.md lists the supported parts.
//
// Parse reads new and stored policies, so rejecting one that it has accepted is a change of the format. A stricter
// rule belongs in Check, which sees only new policies.
//
// The work of a decision is limited. A comparison that would exceed the limit has an unknown result, and a statement
// that depends on it fails closed: a Deny applies and an Allow does not.
//
// A fact is the value that a request has for a condition key. The passes of a pattern are its cost: how often a match
// may read each byte of its input. A policy without a bucket is that of an STS session.
package policy
