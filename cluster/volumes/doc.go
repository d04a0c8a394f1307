// Package volumes decides what must happen to the open volumes of a cluster: which
// are usable, opened, reopened at a new generation, sealed, or created, and on
// which disks. The row in the catalog is the arbiter and disks' reports are
// evidence; Plan compares the two.
//
// It refuses to guess: a copy that is missing, damaged or of a generation the catalog does not know is sealed at the
// catalog's committed end, never declared lost. Only an intact file that is too short counts as a loss (the catalog
// does that, in ReopenVolume). A volume of several members is never reopened after any of them was restarted.
//
// Open volumes follow the disks: when a new one would be at a clearly better place, it
// is made and takes over.
//
// It imports cluster/license, cluster/model, cluster/placement, cluster/tier and messages. Read plan.go,
// then follow.go, place.go, large.go, spread.go, coded.go and archive.go.
//
// It takes what members survive from cluster/durability.
package volumes
