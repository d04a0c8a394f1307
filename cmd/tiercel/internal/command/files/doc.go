// Package files holds the commands that work with a tenant's files: transfers, listings, versions, locks and
// lifecycle rules.
package files
