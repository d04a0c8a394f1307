package releases

import (
	"cmp"
	"strconv"

	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// checkNewName returns a refusal unless the directory of a command can get a further release with its name.
func (c *State) checkNewName(m *messages.ChangeRelease) *messages.CommandResult {
	inUse := c.checkUnused(m.Tenant, m.Directory, m.Name, never)
	badFirstRelease := c.checkFirstRelease(m.Tenant, m.Directory, m.UpstreamFiles > 0)
	badImport := c.checkImport(m)
	usedBefore := c.checkReuse(m, m.Name, false)
	refused := cmp.Or(inUse, badFirstRelease, badImport, usedBefore)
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
		return c.checkFirstRelease(m.Tenant, m.Directory, m.UpstreamFiles > 0)
	// Replaces has the id of a release whose name the new one takes over, as when a mirrored release grows.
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
	badName := c.checkNewName(m)
	badBranch := c.checkBranch(m, nil)
	notCurrent := c.checkCurrent(m)
	return cmp.Or(badName, badBranch, notCurrent)
}
