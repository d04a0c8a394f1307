package releases

import (
	"cmp"
	"strconv"

	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// checkNewName returns a refusal unless the directory of a command can get a further release with its name.
func (c *State) checkNewName(m *messages.ChangeRelease) *messages.CommandResult {
	refused := cmp.Or(c.checkUnused(m.Tenant, m.Directory, m.Name, never), c.checkImport(m),
		c.checkReuse(m, m.Name, false))
	if refused != nil {
		return refused
	}
	if c.CountReleases(m.Tenant, m.Directory) >= model.MaxReleases {
		return refusal.New(model.ReasonReleasesFull, "releases", strconv.Itoa(model.MaxReleases),
			"directory", m.Directory)
	}
	return nil
}

// checkName returns a refusal unless a PUBLISH can use its name. replaced is the release that has it, or nil.
func (c *State) checkName(m *messages.ChangeRelease, replaced *messages.Release) *messages.CommandResult {
	switch {
	case m.Restored != nil && c.hadName(m):
		return nil
	case m.Replaces == "":
		return c.checkNewName(m)
	case replaced == nil:
		return noRelease(m.Directory, m.Name)
	case replaced.Current && m.Inactive, m.ByMirror && !replaced.Current && !m.Inactive: // it must not undo a rollback
		return refusal.New("replaces_current", "release", m.Name)
	}
	return nil
}

// checkAnnounced rejects a STAGE that names a release which could not be published now.
func (c *State) checkAnnounced(m *messages.ChangeRelease) *messages.CommandResult {
	switch {
	case m.Name == "":
		return nil
	case c.NamedRelease(m.Tenant, m.Directory, m.Name) != nil:
		return refusal.New("name_exists", "release", m.Name)
	}
	return cmp.Or(c.checkNewName(m), c.checkBranch(m, nil), c.checkCurrent(m))
}

// maxSiblings limits the search for plain files at the addresses that a directory's first release reserves.
const maxSiblings = 100

// occupied reports whether an address would hide plain files or releases (decision 81).
func (c *State) occupied(tenant string, a release.Address) bool {
	return c.Has(namespace.FileKey(tenant, a.Prefix())) || c.Has(DirKey(tenant, a.Prefix()))
}

// checkReserved rejects the first release of a directory if plain files are at an address that it reserves.
func (c *State) checkReserved(tenant, dir string, reserved func(ref string) bool) *messages.CommandResult {
	stem := dir[:len(dir)-1] + "@"
	_, siblings, _ := c.List(tenant, stem, "/", "", maxSiblings)
	for _, sibling := range siblings {
		if reserved(sibling[len(stem) : len(sibling)-1]) {
			return refusal.New("address_taken", "address", sibling)
		}
	}
	return nil
}
