// Package lifecycle says what a tenant's lifecycle rules mean for a file: when it is removed, when it changes its tier,
// and whether it may be evicted (docs/design.md "Lifecycle").
//
// It owns no state. cluster/catalog stores the rules, keeps the clock and carries out the plans. It refuses rules that
// are malformed or have no action.
//
// Read first: plan.go. It imports cluster/lock, cluster/model and messages.
package lifecycle
