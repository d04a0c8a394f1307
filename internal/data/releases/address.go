package releases

import (
	"context"
	"slices"

	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// Address is a resolved address, such as /models/llm@v2/ (decision 81).
type Address struct {
	release.Address
	Release *messages.Release // nil if the address serves no files. It hides plain files all the same

	abbreviates string // the id of the release, if Ref is a short id other than its label
}

// Unusable reports whether an address can never serve a release, because its ref is main or an abbreviated id. A plain
// file of that name, such as llm@main, therefore stays readable.
func (a *Address) Unusable() bool { return a != nil && (a.Ref == release.Main || a.abbreviates != "") }

// AddressOf returns the address with which a path begins, or nil for a plain path.
func (s Service) AddressOf(ctx context.Context, path string) (*Address, error) {
	for _, a := range release.Addresses(path) {
		if found, err := s.resolveAddress(ctx, a); found != nil || err != nil {
			return found, err
		}
	}
	return nil, nil
}

// resolveAddress returns nil if the path is a plain one: the ref has never had a meaning in the directory, and is not
// reserved there. IsGone is true for any ref without a release, even one that never had any.
func (s Service) resolveAddress(ctx context.Context, a release.Address) (*Address, error) {
	switch r, err := messages.Ask(ctx, s.Store, s.Tenant, &messages.ReleaseQuery{Directory: a.Directory, Ref: a.Ref}); {
	// The label of a pushed commit is a short id, but people know it as the name. It cannot come to mean other content:
	// the resolver rejects it once a second id has begun with it.
	case err == nil && release.KindOf(r, a.Ref) == release.ByShortID && a.Ref != release.Label(r.Name, r.Id):
		return &Address{Address: a, abbreviates: r.Id}, nil
	// A deleted release that a lease keeps is readable only by its full id.
	case err == nil && r.Deleted && a.Ref != r.Id: // a label ends with its release, as a name does
		return &Address{Address: a}, nil
	case err == nil:
		return &Address{Address: a, Release: r}, nil
	case !IsGone(err):
		return nil, err
	// The ref has meant a release before, is reserved, or is for the upstream of a mirrored directory to resolve. Its
	// address hides plain files, so that they cannot pass for a release.
	case messages.FromError(err).Details[model.DetailGone] != "":
		return &Address{Address: a}, nil
	case !release.Reserved(a.Ref):
		return nil, nil
	}
	// The reserved refs (latest, main and full ids) are addresses of every directory that has ever had a release, and
	// of one whose first release is still being activated or arrives over a link. The query above does not report them
	// during a first publish, and a catalog of Tiercel 0.1 never does. Origin is set with the first release, and stays
	// after all are deleted. Directories also lists a directory whose first release is in progress.
	page, err := messages.Ask(ctx, s.Store, s.Tenant, &messages.ReleaseDirectoriesQuery{Prefix: a.Directory, Limit: 1})
	if page.GetOrigin() == messages.Origin_ORIGIN_NONE && !slices.Contains(page.GetDirectories(), a.Directory) {
		return nil, err
	}
	return &Address{Address: a}, nil
}

// HoldAddress leases the release of an address (see Hold), or returns an error that says why it has none.
func (l *Leases) HoldAddress(ctx context.Context, s Service, a *Address) error {
	switch {
	case a.Ref == release.Main:
		return model.Errorf(model.CodeInvalidArgument, "resolve", "only the Hugging Face interface calls the current "+
			"release %q; use a name or an id that 'tiercel release ls %s' shows", a.Ref, a.Directory)
	case a.abbreviates != "":
		return model.Errorf(model.CodeInvalidArgument, "resolve", "an address needs the full id: %s",
			release.Address{Directory: a.Directory, Ref: a.abbreviates}.Prefix())
	case a.Release == nil:
		return model.Errorf(model.CodeNotFound, "resolve",
			"%s has no release %s; list them with: tiercel release ls %[1]s", a.Directory, a.Ref).
			With(model.DetailReason, model.ReasonNoRelease)
	}
	return l.Hold(ctx, s, a.Release)
}

// CacheControl returns that header for a response from the release that ref has named, or "" unless ref is its id.
// Names, tags and branches can be given to other content.
func CacheControl(r *messages.Release, ref string, authenticated bool) string {
	switch {
	case ref != r.GetId():
		return ""
	case authenticated:
		return "private, max-age=31536000, immutable"
	}
	return "public, max-age=31536000, immutable"
}
