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
	Release *messages.Release // nil if the address is reserved, and no release has it
}

// AddressOf returns the address with which a path begins, or nil for a plain path.
func (s Service) AddressOf(ctx context.Context, path string) (*Address, error) {
	for _, a := range release.Addresses(path) {
		r, err := s.Get(ctx, a.Directory, a.Ref)
		switch {
		case err == nil:
			if a.Reserved() || a.Ref == r.Name || slices.Contains(release.Refs(r), a.Ref) { // a short id is no address
				return &Address{a, r}, nil
			}
		case !IsGone(err):
			return nil, err
		case messages.FromError(err).Details[model.DetailGone] != "": // plain files must not stand in for it
			return &Address{Address: a}, nil
		case a.Reserved():
			page, err := messages.Ask(ctx, s.Store, s.Tenant,
				&messages.ReleaseDirectoriesQuery{Prefix: a.Directory, Limit: 1})
			if err != nil {
				return nil, err
			}
			if slices.Contains(page.GetDirectories(), a.Directory) {
				return &Address{Address: a}, nil
			}
		}
	}
	return nil, nil
}

// HoldAddress is Hold for the release of an address.
func (l *Leases) HoldAddress(ctx context.Context, s Service, a *Address) error {
	if a.Release == nil {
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
