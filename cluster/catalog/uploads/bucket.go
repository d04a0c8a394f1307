package uploads

import (
	"cmp"
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/messages"
)

// owned returns the name of a tenant's row within its table.
func owned(tenant, name string) string { return tenant + "\x00" + name }

// validName reports whether a name can be a part of a key.
func validName(name string) bool { return core.ValidName(name) && model.CheckPath("/"+name) == nil }

// ChangeBucket creates, changes or deletes an S3 bucket.
func (c *State) ChangeBucket(e core.Entry, m *messages.ChangeBucket) *messages.CommandResult {
	switch {
	case model.CheckTenant(m.GetTenant()) != nil:
		return refusal.New("bad_tenant")
	case !validName(m.Name) || strings.Contains(m.Name, "/"):
		return refusal.BadField("name")
	case m.Row.SettingsBytes() > model.MaxMetaBytes:
		return refusal.TooLarge("settings", model.MaxMetaBytes)
	}
	name := owned(m.Tenant, m.Name)
	old := table.Buckets.Get(c, name)
	// The version 0 requires that the bucket does not exist. A command without a row deletes the bucket.
	if m.IfVersion != nil && *m.IfVersion != old.GetVersion() {
		return refusal.New("precondition", "current_version", refusal.Decimal(old.GetVersion()))
	}
	more := quota.ChargeBucket(m.Row).Minus(quota.ChargeBucket(old))
	if refused := c.CheckQuota(m.Tenant, more); refused != nil {
		return refused
	}
	// A bucket counts as one file, so more.Files is positive only for a new one.
	if refused := c.CheckHolding(m.Tenant, table.Buckets.Prefix, int(more.Files)); refused != nil {
		return refused
	}
	switch {
	case m.Row != nil:
		row := proto.CloneOf(m.Row)
		row.Version = e.Index
		// A sender that changes or restores a bucket passes its time of creation.
		row.CreatedUnixMs = cmp.Or(row.CreatedUnixMs, e.Cmd.ProposedUnixMs)
		table.Buckets.Put(c, name, row)
	case old == nil:
		return refusal.New(model.ReasonNoBucket)
	// The budget is used up. The id 1 tells the sender that the bucket still exists, and that it must repeat the
	// command.
	case !c.endUploadsOf(m.Tenant, m.Name) || !c.EndStagingsBelow(m.Tenant, "/"+m.Name+"/"):
		return &messages.CommandResult{Version: e.Index, Id: 1}
	default:
		table.Buckets.Delete(c, name)
		c.EndNotifications(m.Tenant, m.Name)
		c.NoteRemoval(e, m.Tenant)
	}
	c.AddUsage(m.Tenant, more)
	return &messages.CommandResult{Version: e.Index}
}

// endUploadsOf ends uploads of a bucket within the budget, and reports whether none is left.
func (c *State) endUploadsOf(tenant, bucket string) bool {
	all := table.PrefixMultipart + namespace.MultipartName(tenant, &messages.MultipartRef{Bucket: bucket})
	return c.drain(all, func(name string) {
		c.EndMultipart(tenant, &messages.MultipartRef{Bucket: bucket, Name: name})
	})
}

// BucketsPage answers a BucketsQuery.
func (c *State) BucketsPage(tenant string, m *messages.BucketsQuery) *messages.BucketsPage {
	page := &messages.BucketsPage{}
	root := owned(tenant, "")
	page.Next = table.Buckets.Page(c, root, m.NamePrefix, m.After, m.Limit, func(name string, row *messages.BucketRow) {
		page.Buckets = append(page.Buckets, &messages.NamedBucket{Tenant: tenant, Name: name, Row: row})
	})
	return page
}
