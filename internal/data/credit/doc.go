// Package credit divides memory among requests so that large ones cannot starve small ones, and no tenant another.
//
// Most of the memory is shared. Two small reserves are left for small requests, because clients that stall in the midst
// of large ones may hold the whole shared part until they time out. Package internal/data/edge has one credit for the
// bodies of files, package httpapi one for batches.
//
// Each part is a Pool, which shares an amount fairly between owners. Request slots and link turns are pools, too.
// An owner is a tenant, or one of its principals (owner.go). A Rate limits what is spent and not held.
//
// Read first: pool.go, credit.go.
package credit
