package expiry

import (
	"strings"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/releases"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/lifecycle"
	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// OfReleases reports whether a key is that of a release's key row, or of a directory with releases.
func OfReleases(key string) bool {
	return strings.HasPrefix(key, table.ReleaseKeys.Prefix) || strings.HasPrefix(key, table.ReleaseDirs.Prefix)
}

// ReleasePlan returns when Expire acts on such a row: on a directory as soon as it has a surplus release, and on a
// deleted release when its last lease ends.
func (c *State) ReleasePlan(key string) (p lifecycle.Plan) {
	// The row of a directory has no release key.
	if tenant, dir, releaseKey := releases.SplitKey(key); releaseKey == "" && c.surplusRelease(tenant, dir) != nil {
		// 1 is the earliest time, and so due immediately; 0 would mean never.
		p.RemoveAt = 1
	} else if row := c.KeyRow(tenant, dir, releaseKey); row.GetDeleted() != nil {
		p.RemoveAt = releases.LeasedUntil(row)
	}
	return p
}

// surplusRelease returns the next release of a directory that keep_releases deletes, or nil.
func (c *State) surplusRelease(tenant, dir string) *messages.Release {
	limit := c.Lifecycle[tenant].For(dir).KeepReleases
	if l := c.LinkOver(tenant, dir); limit == 0 || (l != nil && !link.Writable(l.Row)) { // the source decides
		return nil
	}
	// Nothing is deleted while a publish or an activation is unfinished in the directory, or the rules are paused.
	if c.Activation(tenant, dir) != nil || c.Paused(tenant, dir) {
		return nil
	}
	// Two candidates are enough, because only the first can be passed over.
	for i, r := range c.Surplus(tenant, dir, limit, 2) {
		// The oldest release waits for its link, so that one arrives however fast newer ones are published.
		if i > 0 || !c.Unsent(tenant, dir, r.Name) {
			return c.NamedRelease(tenant, dir, r.Name)
		}
	}
	return nil
}

// expireRelease acts on the deadline of a ReleasePlan. It returns about how many rows it has read or removed.
func (c *State) expireRelease(e core.Entry, key string) int {
	// The deadline is out of date.
	if !c.Due(c.ReleasePlan(key).RemoveAt) {
		c.Schedule(key)
		return 0
	}
	tenant, dir, releaseKey := releases.SplitKey(key)
	// The release was deleted earlier, and its last lease has ended. Only its files and its key row are left.
	if releaseKey != "" {
		r := c.ReleaseWithKey(tenant, dir, releaseKey)
		c.NoteRemoval(e, tenant)
		c.DropUnleased(tenant, r)
		return int(r.Files)
	}
	r := c.surplusRelease(tenant, dir)
	c.DispatchLinked(core.Entry{Index: e.Index, Cmd: &messages.Command{
		ProposedUnixMs: e.Cmd.ProposedUnixMs,
		Kind: &messages.Command_ChangeRelease{ChangeRelease: &messages.ChangeRelease{
			Tenant: tenant, Directory: r.Directory, Action: messages.ChangeRelease_DELETE, Name: r.Name,
		}},
	}}.For(c.Lifecycle[tenant].Causing(messages.AuditEffect_DELETE, dir)))
	return int(r.Files) + model.MaxKeptReleases/10 // each turn passes the releases that the rule keeps
}
