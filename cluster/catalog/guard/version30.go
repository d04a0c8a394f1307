package guard

// skippedInVersion30 has the routes on which the catalog of release 0.1 did not apply a guard. Its commands check paths
// and the licence at an earlier point, and only its interfaces check public ACLs. Delete this file with the support for
// that cluster version.
var skippedInVersion30 = [guards]Route{
	Tenant:           routes - 1,
	Path:             routes - 1,
	License:          routes - 1,
	PublicACL:        routes - 1,
	Encryption:       Relabel | Offer,
	DefaultRetention: History,
}
