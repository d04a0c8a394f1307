// Package expiry applies lifecycle rules to the catalog: it keeps deadlines, and expires and evicts the rows that are
// due. It is the top layer, because a deadline depends on versions, releases and links. Read first: deadlines.go.
package expiry
