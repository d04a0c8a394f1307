package expiry

import (
	"strings"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/lifecycle"
)

// UploadPlan returns when the multipart upload with this row name expires.
func (c *State) UploadPlan(name string) lifecycle.Plan {
	tenant, _ := namespace.ParseMultipart(name)
	seconds := c.ClusterRow.GetSettings().GetUploadExpirySeconds()
	upload := table.Multiparts.Get(c, name)
	if c.abortsPaused(tenant, upload.GetPath()) {
		return lifecycle.Plan{}
	}
	return lifecycle.Plan{RemoveAt: c.Lifecycle[tenant].AbortAt(upload, seconds)}
}

// expireUpload ends an upload whose deadline has come, unless the rules have changed since.
func (c *State) expireUpload(name string) {
	if c.Due(c.UploadPlan(name).RemoveAt) {
		c.EndMultipart(namespace.ParseMultipart(name))
		c.totals().Uploads++
	}
	c.Schedule(table.PrefixMultipart + name)
}

// HasTerm reports whether the row at a key states its own expiry: a lease of an upload, or an entry of the Xet index.
func HasTerm(key string) bool {
	return strings.HasPrefix(key, table.UploadLeases.Prefix) || strings.HasPrefix(key, table.XetEntries.Prefix)
}

// TermPlan returns when a row with a term expires.
func (c *State) TermPlan(key string) lifecycle.Plan {
	if name, isLease := strings.CutPrefix(key, table.UploadLeases.Prefix); isLease {
		return lifecycle.Plan{RemoveAt: table.UploadLeases.Get(c, name).GetExpiresMs()}
	}
	return lifecycle.Plan{RemoveAt: table.XetEntries.Get(c, key[len(table.XetEntries.Prefix):]).GetExpiresMs()}
}

// endTerm removes a row with a term. Its deadline depends on no rule, so it is never out of date.
func (c *State) endTerm(e core.Entry, key string) {
	if rest, isEntry := strings.CutPrefix(key, table.XetEntries.Prefix); isEntry {
		tenant, name, _ := strings.Cut(rest, "\x00")
		c.RemoveXetEntry(e, tenant, name)
	} else {
		c.Remove(key)
	}
}
