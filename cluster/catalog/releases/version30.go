package releases

import (
	"slices"
	"strings"

	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// This file has the rules by which commands resolve refs at cluster version 30. Queries never use it. Even the number
// of rows that it reads must not change, because that decides where a large publish pauses.

// maxSiblings limits the search for plain files at the addresses that a directory's first release reserves.
const maxSiblings = 100

// matches30 returns the releases of a directory that a ref can mean. There are several only if it is ambiguous.
func (c *State) matches30(tenant, dir, ref string) (found []*messages.Release) {
	add := func(r *messages.Release) {
		if r != nil && !slices.ContainsFunc(found, func(x *messages.Release) bool { return x.Id == r.Id }) {
			found = append(found, r)
		}
	}
	add(c.FindRelease(tenant, dir, ref))
	if found == nil {
		add(c.NamedRelease(tenant, dir, c.tagOwner(tenant, dir, ref)))
	}
	if !model.IsShortID(ref) {
		return found
	}
	ids := c.completions30(tenant, dir, ref)
	// A short id is ambiguous if it has had several meanings: each id that it completes to, and its use as a name or
	// tag.
	meanings := len(ids)
	if found != nil || (ids != nil && c.boundNear(tenant, dir, ref)) {
		meanings++
	}
	for _, id := range ids {
		add(c.FindRelease(tenant, dir, id))
	}
	if len(found) == 1 && meanings > 1 { // the other release is gone, or in an inner or outer directory
		// The duplicate only makes the callers see an ambiguous ref.
		found = append(found, found[0])
	}
	return found
}

// completions30 is completions for dir and its inner and outer directories, including mirrored commits.
func (c *State) completions30(tenant, dir, short string) (ids []string) {
	c.Ascend(table.Bindings.Prefix+tenant+"\x00"+short, func(rest, _ string) bool {
		// A search that takes too long adds ids that no release has, so the prefix cannot be used.
		if id, other, _ := strings.Cut(short+rest, "\x00"); c.Work().Rows > 2*table.BudgetRows {
			ids = append(ids, "")
		} else if release.Overlap(dir, other) {
			ids = append(ids, id)
		}
		return len(ids) < 2
	})
	return ids
}

func (c *State) lookUp30(tenant, dir, ref string) (*messages.Release, *messages.CommandResult) {
	switch found := c.matches30(tenant, dir, ref); {
	case len(found) == 1:
		return found[0], nil
	case len(found) > 1:
		return nil, refusal.New(model.ReasonAmbiguousRef, "release", ref)
	}
	refused := noRelease(dir, ref)
	if c.Binding(tenant, dir, ref) != nil {
		refused.Details[model.DetailGone] = "true"
	}
	return nil, refused
}

// directoryAbove30 is directoryAbove. ref is not model.LatestRelease.
func (c *State) directoryAbove30(tenant, inner, ref string) string {
	path := strings.TrimSuffix(inner, "/")
	for end := strings.LastIndexByte(path, '/'); end > 0; end = strings.LastIndexByte(path[:end], '/') {
		dir := path[:end+1]
		if model.CheckReleaseDirectory(dir) != nil {
			continue
		}
		if found := c.matches30(tenant, dir, ref); found != nil {
			return found[0].Directory
		}
		// The search for a short id ends with the budget. Only a full id is looked up beyond a mirrored directory.
		if (model.IsShortID(ref) && c.Exhausted()) ||
			(!model.IsReleaseID(ref) && c.Origin(tenant, dir) == messages.Origin_ORIGIN_MIRROR) {
			break
		}
	}
	return ""
}

func (c *State) checkUnused30(tenant, dir, ref string, yields func(*messages.Release) bool) *messages.CommandResult {
	if len(slices.DeleteFunc(c.matches30(tenant, dir, ref), yields)) > 0 {
		return refusal.New(model.ReasonTagExists, "release", ref)
	}
	outer := c.directoryAbove30(tenant, dir, ref)
	if outer != "" && c.Origin(tenant, dir) != messages.Origin_ORIGIN_MIRROR {
		return refusal.New("name_taken_above", "release", ref, "outer", outer)
	}
	a := release.Address{Directory: dir, Ref: ref}
	occupied := c.Has(namespace.FileKey(tenant, a.Prefix())) || c.Has(DirKey(tenant, a.Prefix()))
	if occupied && c.tagOwner(tenant, dir, ref) == "" {
		return refusal.New("address_taken", "address", a.Prefix())
	}
	// The first release of a directory also turns DIR@latest/ and DIR@ID/ into addresses, so those must have no files.
	// Unlike checkFirstRelease, this version does not check DIR@main/, and reads only the first siblings.
	if c.Exists(DirKey(tenant, dir)) {
		return nil
	}
	stem := dir[:len(dir)-1] + "@"
	_, siblings, _ := c.List(tenant, stem, "/", "", maxSiblings)
	for _, sibling := range siblings {
		if a.Ref = sibling[len(stem) : len(sibling)-1]; a.Ref != release.Main && release.Reserved(a.Ref) {
			return refusal.New("address_taken", "address", a.Prefix())
		}
	}
	return nil
}
