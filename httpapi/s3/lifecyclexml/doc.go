// Package lifecyclexml translates between the lifecycle configuration of an S3 bucket and the catalog's lifecycle
// rules. It rejects every element that would not be enforced. Read first: parse.go.
//
// The catalog has one rule for each prefix, with ages in seconds. S3 can have several rules for a prefix, with ages in
// days, so they are merged. The source of a catalog rule is the S3 rules from which it was made, so that a client reads
// back what it has written. For a rule that was set by other means, S3 rules are rendered from its actions.
package lifecyclexml
