// Package release says how releases are stored, identified and retained (docs/design.md "Releases").
//
// It owns no state. cluster/catalog keeps the rows. The releases of the directory D are file rows below
// model.ReleasesDir + D + ".@/":
//
//	files/<id>/<relative path>  the files, which share the records of the published ones
//	names/<name>                the record: an empty file whose hidden metadata describes the release
//	ids/<id>                    a copy of the record, with this cluster's leases. It outlives a deleted name
//	current                     names the current release, or none. It exists while the directory has a name
//
// It refuses malformed commands. Read first: paths.go. It imports cluster/model and messages.
package release
