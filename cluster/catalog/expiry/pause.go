package expiry

import (
	"slices"
	"strings"

	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/releases"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// maxPauses limits the pauses in the cluster row. Beyond it, one pause covers everything.
const maxPauses = 32

// Paused reports whether lifecycle rules must leave a path alone.
func (c *State) Paused(tenant, path string) bool {
	return slices.ContainsFunc(c.ClusterRow.GetPaused(), func(p *messages.PausedRules) bool {
		return (p.Tenant == "" || p.Tenant == tenant) &&
			// The slashes make "/a" cover "/a" and "/a/b", but not "/ab".
			strings.HasPrefix(path+"/", strings.TrimSuffix(p.Prefix, "/")+"/")
	})
}

// abortsPaused reports whether the idle uploads and staging areas for a path must stay. The cluster's default does not
// apply either, because a paused rule may allow more time. Before cluster version 31, a pause does not protect them.
func (c *State) abortsPaused(tenant, path string) bool {
	return c.Since(model.Version02) && c.Paused(tenant, model.Destination(path))
}

// PauseRules stops the lifecycle rules for a prefix, if any can act there.
func (c *State) PauseRules(tenant, prefix string) {
	if c.Paused(tenant, prefix) || !slices.ContainsFunc(c.Lifecycle[tenant], func(r *messages.LifecycleRule) bool {
		return strings.HasPrefix(r.Prefix, prefix) || strings.HasPrefix(prefix, r.Prefix)
	}) {
		return
	}
	row := c.NextCluster()
	pause := &messages.PausedRules{Tenant: tenant, Prefix: prefix}
	if len(row.Paused) == maxPauses {
		row.Paused = nil
		// A pause without a tenant and a prefix covers everything.
		pause = &messages.PausedRules{}
	}
	row.Paused = append(row.Paused, pause)
	c.SetCluster(row)
	c.replan(pause)
}

// ResumeRules ends all pauses, and returns their number.
func (c *State) ResumeRules() int {
	row := c.NextCluster()
	ended := c.ClusterRow.Paused
	row.Paused = nil
	c.SetCluster(row)
	for _, pause := range ended {
		c.replan(pause)
	}
	return len(ended)
}

// replan starts the scans that update the deadlines under a pause that has begun or ended: those of current files, old
// versions, directories with releases, uploads and staging areas.
func (c *State) replan(p *messages.PausedRules) {
	if c.Since(model.Version02) {
		c.Reschedule(table.PrefixMultipart)
		c.Reschedule(table.Stagings.Prefix)
	}
	if p.Tenant == "" {
		c.Reschedule(table.PrefixFile)
		c.Reschedule(table.ReleaseDirs.Prefix)
		return
	}
	c.Reschedule(namespace.FileKey(p.Tenant, p.Prefix))
	c.Reschedule(namespace.FileKey(p.Tenant, namespace.OldBegin+p.Prefix))
	c.Reschedule(releases.DirKey(p.Tenant, p.Prefix))
}
