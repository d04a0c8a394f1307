package guard

import "tiercel/cluster/model"

// Guard is a rule that a place imposes on the files that arrive there.
type Guard uint8

// The guards. The first five reject a file. The two retentions extend its lock instead.
const (
	Tenant           Guard = iota // the tenant is valid and not reserved
	Path                          // the path is valid, not reserved, and in no release or closed staging area
	License                       // a tier that the file asks for by name is licensed
	Encryption                    // the content is encrypted if the rule of the path requires that
	PublicACL                     // the file is private if its bucket forbids public ACLs
	AdminRetention                // a requested retention is no weaker than the default of an admin's rule
	DefaultRetention              // a version without a running retention gets the default of its directory
	guards
)

// Route says how a file arrives. It is a set, because a file from a link, for example, may also be composed of parts.
type Route uint32

// The operations.
const (
	Write    Route = 1 << iota // new content, also of a push, an import or the mirror
	Copy                       // it shares the records of another file
	Compose                    // the completion of a multipart upload
	Relabel                    // a new version of the current file, with other attributes
	SetACL                     // a version gets another ACL
	Move                       // the rename of a file or a directory
	Rollback                   // a copy of an old version becomes current
	Undelete                   // an old version becomes current, because the newer ones were deleted
	Publish                    // the check of a new release's files at their plain paths
	Activate                   // the files of a checked release are stored, in it or at their plain paths
	Offer                      // a change from a link whose content this cluster has already
	Conflict                   // the loser of a link's conflict is kept under /lost+found
	Found                      // the scan of a recovery stores a record under /lost+found
	Restore                    // the check of a file from a backup, with its content
	Install                    // a checked file from a backup is stored

	// These qualify an operation.

	Link        // the attributes come from a linked cluster
	LinkParts   // the content has arrived from a link in parts
	Replay      // it repeats a write that the cluster had acknowledged, and then lost
	SameVersion // the current version stays, for example in another tier
	SameContent // the current file of the path has this content already
	InRelease   // a link delivers a file of a release
	History     // a restored version keeps its id
	Recovery    // the restore has brought the default retention, or fills a cluster without files
	Marker      // a delete marker

	routes
)

// Certain has the operations that cannot fail. No guard may reject them.
const Certain = Rollback | Undelete | Activate | Conflict | Install

// Action is what a guard does on a route.
type Action uint8

// The actions.
const (
	Enforce Action = iota
	Adapt          // the file is stored without the attribute that the guard forbids; only for PublicACL
	Skip
)

type exception struct {
	guard  Guard
	routes Route // any of them
	action Action
	reason string
}

// exceptions has all deviations from Enforce. The first row that matches applies. A new route or guard is therefore
// enforced everywhere until it gets a row here.
var exceptions = []exception{
	{Tenant, Certain, Skip, "the file, its release or its link is in that tenant already, or Restore has checked it"},
	{Tenant, Found | Replay, Skip, "a recovery keeps everything that it finds"},

	{Path, Certain, Skip, "the command has checked the path before its first change, or the catalog has chosen it"},
	{Path, SameVersion | SetACL, Skip, "the version is there already; a replay may refill one even in a release"},
	{Path, InRelease, Skip, "the link accepts only the files of a release that it is waiting for"},

	{License, Certain | Move | Publish | Offer | SetACL, Skip, "the content is in its tier already"},
	{License, Found | Restore, Skip, "a licence never prevents the recovery of data"},

	{Encryption, Rollback | Undelete | Activate | SetACL | SameContent, Skip,
		"the content is stored for this path already, so a rejection would hide nothing; a rewrite encrypts it"},
	{Encryption, Move | Publish, Skip,
		"only an admin may bring content under an admin's rule; the interface knows the caller, and checks that"},
	{Encryption, Found | Replay | Conflict, Skip, "it may be the only copy, and no key is at hand to encrypt it"},
	{Encryption, LinkParts, Skip, "the link would send the same parts again without end"},
	{Encryption, Install, Skip, "Restore has checked the content"},

	{PublicACL, Link, Adapt, "a rejection would keep the content from this cluster"},
	{PublicACL, SameVersion, Skip, "the version keeps its ACL, and a block rejects only new ones"},
	{PublicACL, Certain | Replay | Found, Adapt, "the content must come back, and no client asks for the ACL now"},

	{AdminRetention, SameVersion | Undelete | SetACL, Skip, "the version keeps its lock"},
	{AdminRetention, Link, Enforce, "the file has passed no interface of this cluster"},
	{AdminRetention, Write | Copy | Compose | Relabel, Skip,
		"an admin may ask for less; the interface knows the caller, and checks that"},
	{AdminRetention, Install | Found, Skip, "only an admin restores or recovers"},

	{DefaultRetention, SameVersion | Undelete | SetACL, Skip, "the version keeps its lock"},
	{DefaultRetention, Marker, Skip, "a delete marker has no lock"},
	{DefaultRetention, Recovery, Skip, "it reproduces the saved locks; a new compliance retention could not be undone"},
}

// ActionOn returns what a guard does on a route, in a cluster of a version.
func (g Guard) ActionOn(route Route, clusterVersion uint32) Action {
	// Until the upgrade is finalized, all nodes must decide as release 0.1 does, which lacks some of these checks.
	if clusterVersion < model.Version02 && route&skippedInVersion30[g] != 0 {
		return Skip
	}
	for i := range exceptions {
		if x := &exceptions[i]; x.guard == g && x.routes&route != 0 {
			return x.action
		}
	}
	return Enforce
}
