package expiry

import (
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/lifecycle"
)

// UploadPlan returns when the multipart upload with this row name expires.
func (c *State) UploadPlan(name string) lifecycle.Plan {
	tenant, _ := namespace.ParseMultipart(name)
	seconds := c.ClusterRow.GetSettings().GetUploadExpirySeconds()
	return lifecycle.Plan{RemoveAt: c.Lifecycle[tenant].AbortAt(table.Multiparts.Get(c, name), seconds)}
}

// expireUpload ends an upload whose deadline has come, unless the rules have changed since.
func (c *State) expireUpload(name string) {
	if c.Due(c.UploadPlan(name).RemoveAt) {
		c.EndMultipart(namespace.ParseMultipart(name))
		c.totals().Uploads++
	}
	c.Schedule(table.PrefixMultipart + name)
}
