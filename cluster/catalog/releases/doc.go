// Package releases has the catalog's rules for changes of whole directories: releases, their leases, staging and
// renames. Read first: release.go, passes.go.
package releases
