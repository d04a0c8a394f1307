package recovery

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/archive"
	"tiercel/cluster/release"
	"tiercel/messages"
)

func releaseHash(x *messages.ListedRelease) uint64 {
	return pathHash(x.Tenant, release.NamePath(x.Directory, x.Row.Release.Name))
}

// releases keeps what the lost part did to the releases of a tenant.
func (k *fileSaver) releases(tenant string) {
	for _, x := range readAll(k, tenant, &messages.ReleaseRowsQuery{}).Rows {
		// The first pass lists all releases as of the last committed entry. nameReleases finds the deleted ones by
		// that.
		if !k.unsure {
			k.part.Paths = append(k.part.Paths, releaseHash(x))
		}
		// Owner is the row of the release's directory, which says which release is current. So this also keeps a
		// release that the lost part has only activated.
		if max(x.Row.Version, x.Owner.Version) >= k.from {
			k.part.Releases = append(k.part.Releases, x)
		}
	}
}

// nameReleases tells operators what the lost part did to releases. That is not replayed, because it would replace what
// clients have stored in their directories since.
func (r *redoRun) nameReleases(ctx context.Context, tenants []string) error {
	var notes []string
	owner := func(x *messages.ListedRelease) string { return x.Directory + " of tenant " + x.Tenant }
	note := func(x *messages.ListedRelease, format string, args ...any) {
		notes = append(notes, owner(x)+": "+fmt.Sprintf(format, args...))
	}
	now := map[uint64]*messages.Release{}
	current := map[string]string{}
	for _, tenant := range tenants {
		found, err := messages.AskAll(ctx, r.cluster, tenant, &messages.ReleaseRowsQuery{})
		if err != nil {
			return err
		}
		for _, x := range found.Rows {
			now[releaseHash(x)] = x.Row.Release
			current[owner(x)] = x.Owner.Current
			// The release is older than the lost part, and did not exist at its end. This only writes a note, so it
			// takes the higher of the two bounds, and includes the releases that may not have been in both logs.
			if _, had := slices.BinarySearch(r.part.Paths, releaseHash(x)); !had &&
				x.Row.Version < max(r.gap.Common, r.gap.From) {
				note(x, "perhaps the release %s was deleted; it is not deleted again", x.Row.Release.Name)
			}
		}
	}
	for _, x := range r.part.Releases {
		if x.Row.Version >= r.part.From && !proto.Equal(now[releaseHash(x)], x.Row.Release) {
			note(x, "the release %s was published or changed; if it is missing, its files are under %s",
				x.Row.Release.Name, archive.LostFound)
		}
		if x.Owner.Version >= r.part.From && current[owner(x)] != x.Owner.Current {
			note(x, "the current release was %q", x.Owner.Current)
		}
	}
	slices.Sort(notes)
	r.openCases = append(r.openCases, slices.Compact(notes)...)
	return nil
}
