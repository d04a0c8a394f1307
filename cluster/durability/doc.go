// Package durability says how many lost disks, hosts, racks and datacenters a volume or the log survives, and where its
// members should be to survive the most (docs/design.md "Durability"). All rules that place, move, remove or report
// copies or votes use it.
//
// It is pure, and imports cluster/model, cluster/tier (the copies of a tier) and messages. Read survival.go, then
// goal.go and domain.go. rows.go applies them to the rows of the catalog.
//
// A member is one disk's copy of a volume, or a voter of the log. A replicated volume can be read from any one member,
// and an erasure-coded one from k members with distinct fragments. A member is verified once it is known to be
// complete, and fenced if the seal has recorded its length.
package durability
