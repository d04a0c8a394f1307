package releases

import (
	"strings"

	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// tenantNames implements release.Catalog. It only reads rows; package release decides what they mean.
type tenantNames struct {
	c      *State
	tenant string
}

func (n tenantNames) Origin(dir string) messages.Origin { return n.c.Origin(n.tenant, dir) }

func (n tenantNames) Exact(dir, ref string) *messages.Release {
	return n.c.FindRelease(n.tenant, dir, ref)
}

func (n tenantNames) Tagged(dir, ref string) *messages.Release {
	return n.c.NamedRelease(n.tenant, dir, n.c.tagOwner(n.tenant, dir, ref))
}

func (n tenantNames) Had(dir, ref string) bool {
	return n.c.Binding(n.tenant, dir, ref) != nil || n.c.Binding(n.tenant, dir, branchRef(ref)) != nil
}

func (n tenantNames) Completions(dir, short string) []string {
	return n.c.completions(n.tenant, short, func(other string) bool { return other == dir })
}

func (n tenantNames) Newest(dir string) *messages.Release {
	name := ""
	ranked := memberName(n.tenant, dir, byRank)
	table.ReleaseOrder.Scan(n.c, ranked, "", func(_ string, x *messages.ReleaseOrderRow) bool {
		name = x.Name
		return false
	})
	return n.c.NamedRelease(n.tenant, dir, name)
}

func (n tenantNames) HadCurrent(dir string) bool {
	return n.c.DirRow(n.tenant, dir).GetServedOrder() > 0
}

func (n tenantNames) HasPath(r *messages.Release, path string) bool {
	key := namespace.FileKey(n.tenant, release.FilePath(r, path))
	// A path with a final slash matches a file of that name, and any file below it.
	return n.c.Exists(strings.TrimSuffix(key, "/")) || (strings.HasSuffix(path, "/") && n.c.Has(key))
}

// resolve returns what a ref means in exactly one directory.
func (c *State) resolve(tenant, dir, ref string) release.Meaning {
	return release.Resolve(tenantNames{c, tenant}, dir, ref)
}

// resolvePath returns what a ref means for a path.
func (c *State) resolvePath(tenant, path, ref string) release.Meaning {
	return release.ResolvePath(tenantNames{c, tenant}, path, ref)
}

// releaseOf returns the release that a ref was resolved to, or a refusal.
func releaseOf(m release.Meaning, path, ref string) (*messages.Release, *messages.CommandResult) {
	switch m.Status {
	case release.Found:
		return m.Release, nil
	case release.Ambiguous:
		return nil, refusal.New(model.ReasonAmbiguousRef, "release", ref)
	case release.Contested: // one directory is a prefix of the other
		return nil, refusal.New("ambiguous_release", "release", ref,
			"inner", max(m.Directory, m.Rival), "outer", min(m.Directory, m.Rival))
	}
	refused := noRelease(path, ref)
	if m.Status == release.Upstream && model.IsShortID(ref) {
		refused.Message += "; a mirrored directory has no short ids, so use the full commit"
	}
	// The ref has had a meaning, is reserved, or is for the upstream of a mirrored directory to decide. The detail
	// tells the caller not to fall back to plain files.
	if m.Status != release.Unknown {
		refused.Details[model.DetailGone] = "true"
	}
	return nil, refused
}

// lookUp returns the release of a directory that the ref in a command means, or a refusal.
func (c *State) lookUp(tenant, dir, ref string) (*messages.Release, *messages.CommandResult) {
	if !c.Since(model.Version02) {
		return c.lookUp30(tenant, dir, ref)
	}
	return releaseOf(c.resolve(tenant, dir, ref), dir, ref)
}

// directoryAbove returns a directory that contains dir, and in which ref matches a release, or "".
func (c *State) directoryAbove(tenant, dir, ref string) string {
	if !c.Since(model.Version02) {
		return c.directoryAbove30(tenant, dir, ref)
	}
	// Without its final slash, dir is a path in its parent directory, so its own releases are not considered.
	if m := c.resolvePath(tenant, strings.TrimSuffix(dir, "/"), ref); m.Live() {
		return m.Directory
	}
	return ""
}

// checkUnused rejects a new name, tag or branch that already means a release, unless yields accepts that release.
func (c *State) checkUnused(tenant, dir, ref string, yields func(*messages.Release) bool) *messages.CommandResult {
	// 40 hex digits may name an upstream commit, but not if they have been the id of a local release.
	if row := c.Binding(tenant, dir, ref); row != nil && !row.Name && model.IsReleaseID(ref) {
		return refusal.New("name_is_id", "release", ref)
	}
	if !c.Since(model.Version02) {
		return c.checkUnused30(tenant, dir, ref, yields)
	}
	m := c.resolve(tenant, dir, ref)
	// Live also covers an ambiguous ref. That has no single release which could yield.
	if m.Live() && (m.Release == nil || !yields(m.Release)) {
		return refusal.New(model.ReasonTagExists, "release", ref)
	}
	origin := c.Origin(tenant, dir)
	outer := c.directoryAbove(tenant, dir, ref)
	if outer != "" && origin != messages.Origin_ORIGIN_MIRROR { // the upstream chooses those names
		return refusal.New("name_taken_above", "release", ref, "outer", outer)
	}
	return c.checkAddress(tenant, release.Address{Directory: dir, Ref: ref})
}
