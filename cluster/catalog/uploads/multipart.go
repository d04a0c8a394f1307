package uploads

import (
	"cmp"
	"strings"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// multipart is a multipart upload with a copy of its row. The row is charged for the parts, so one command frees the
// quota of any number of them.
type multipart struct {
	*messages.MultipartRow
	tenant, name string
	charged      quota.Usage // of the stored row
}

func (u *multipart) partName(part string) string {
	return namespace.PartsOf(u.name, u.File.Version) + part
}

// checkEncryption rejects a part or a file that lacks the encryption with which its upload began. An upload that began
// without encryption accepts what the rule of its path has chosen, but no customer's key. The upload of a restore is
// exempt, because its parts belong to many different files.
func (u *multipart) checkEncryption(file *messages.FileAttributes) *messages.CommandResult {
	if u.tenant == messages.RestoreTenant {
		return nil
	}
	if !file.Encryption.Satisfies(u.File.Encryption) ||
		(file.Encryption.Request().Mode == model.WithCustomerKey && !u.File.NeedsCustomerKey()) {
		return refusal.New("other_encryption")
	}
	return nil
}

func (c *State) findMultipart(tenant string, ref *messages.MultipartRef) (*multipart, *messages.CommandResult) {
	row := c.Multipart(tenant, ref)
	if row == nil {
		return nil, refusal.New(model.ReasonNoMultipart)
	}
	return &multipart{row, tenant, namespace.MultipartName(tenant, ref), quota.ChargeMultipart(row)}, nil
}

// saveMultipart stores the row and updates the tenant's usage. u must not be used again.
func (c *State) saveMultipart(u *multipart) {
	table.Multiparts.Put(c, u.name, u.MultipartRow)
	// AgesFromMs is the time of the newest part or lease. Either keeps the staging area of the upload from expiring.
	c.RenewStaging(u.tenant, u.Path, u.File.AgesFromMs)
	c.AddUsage(u.tenant, quota.ChargeMultipart(u.MultipartRow).Minus(u.charged))
}

// ChangeMultipart begins, changes or aborts a multipart upload.
func (c *State) ChangeMultipart(e core.Entry, m *messages.ChangeMultipart) *messages.CommandResult {
	if m.GetAction() == messages.ChangeMultipart_BEGIN {
		return c.beginMultipart(e, m)
	}
	u, refused := c.findMultipart(m.GetTenant(), m.GetUpload())
	if refused != nil {
		return refused
	}
	res := &messages.CommandResult{Version: e.Index}
	switch m.Action {
	case messages.ChangeMultipart_ABORT:
		c.endMultipart(u)
	case messages.ChangeMultipart_REMOVE_PARTS:
		if len(m.Parts) > model.MaxRemovedParts {
			return refusal.TooLarge("parts", model.MaxRemovedParts)
		}
		c.removeParts(u, m.Parts)
		c.saveMultipart(u)
	case messages.ChangeMultipart_SHARE_PART:
		return c.sharePart(e, u, m.Shared)
	case messages.ChangeMultipart_LEASE:
		return cmp.Or(c.changeLease(u, m.Lease), res)
	case messages.ChangeMultipart_ASSEMBLE:
		s, refused := c.nextStep(e, u, m.File, m.Parts)
		if refused != nil {
			return refused
		}
		c.applyStep(u, s)
		c.saveMultipart(u)
		// The version is the id of the assembly. It changes if the assembly has started again.
		res.Version = s.Manifest
		if int(s.NextPart) < len(m.Parts) {
			// More steps are needed.
			res.Id = 1
		}
	default:
		return refusal.BadField("action")
	}
	return res
}

func (c *State) beginMultipart(e core.Entry, m *messages.ChangeMultipart) *messages.CommandResult {
	file := m.File
	if m.ByRules && file != nil {
		if file.RulesVersion != nil && *file.RulesVersion != c.RulesVersion(m.Tenant) {
			return refusal.New(model.ReasonRulesChanged)
		}
		if file.Tier == 0 {
			file = new(messages.FileAttributes).CopyFrom(file) // the command must not change
			file.Tier = uint32(tier.NewTable(c.ClusterRow.Tiers).For(file.Path))
		}
	}
	bucket := m.Upload.GetBucket()
	switch {
	case model.CheckTenant(m.Tenant) != nil:
		return refusal.New("bad_tenant")
	case !validName(m.Upload.GetName()) || (bucket != "" && !validName(bucket)):
		return refusal.BadField("upload")
	case !core.ValidTier(file.GetTier()) || file.SizeBytes != 0:
		return refusal.BadField("file")
	case file.Path != "" && model.CheckStoredPath(file.Path) != nil, !core.ValidText(m.Key, model.MaxStoredPathBytes):
		return refusal.New("bad_path")
	case m.NeedsBucket && table.Buckets.Get(c, owned(m.Tenant, bucket)) == nil:
		return refusal.New(model.ReasonNoBucket)
	}
	if field, _ := namespace.BadAttribute(file, ""); field != "" {
		return refusal.BadField(field)
	}
	if refused := c.CheckStagingOpen(m.Tenant, file.Path); refused != nil {
		return refused
	}
	name := namespace.MultipartName(m.Tenant, m.Upload)
	if old := table.Multiparts.Get(c, name); old != nil {
		return refusal.New("precondition", "current_version", refusal.Decimal(old.File.Version))
	}
	badTier := c.CheckRequestedTier(file.Tenant, file.TierAsked)
	overQuota := c.CheckPending(m.Tenant, c.Principal, c.ChargeFor(file))
	refused := cmp.Or(badTier, overQuota)
	if refused != nil {
		return refused
	}
	if refused := c.CheckHolding(m.Tenant, table.Multiparts.Prefix, 1); refused != nil {
		return refused
	}
	row := &messages.MultipartRow{File: c.NewRow(e, file), Path: file.Path, Key: m.Key}
	c.saveMultipart(&multipart{MultipartRow: row, tenant: m.Tenant, name: name})
	if key := StagedKey(name, row); key != "" {
		c.Set(key, "")
	}
	return namespace.FileResult(row.File, nil)
}

// EndMultipart ends an upload if it exists.
func (c *State) EndMultipart(tenant string, ref *messages.MultipartRef) {
	if u, _ := c.findMultipart(tenant, ref); u != nil {
		c.endMultipart(u)
	}
}

// endMultipart removes an upload, and as many of its parts as the budget allows. SweepParts removes the others.
func (c *State) endMultipart(u *multipart) {
	c.dropAssembly(u)
	table.Multiparts.Delete(c, u.name)
	if key := StagedKey(u.name, u.MultipartRow); key != "" {
		c.Remove(key)
	}
	c.AddUsage(u.tenant, quota.Usage{}.Minus(u.charged))
	// The names of the parts include the upload's id, so a new upload of the same name does not get the remaining ones.
	if parts := u.partName(""); !c.dropParts(parts) {
		c.Set(table.PrefixEndedParts+parts, "")
	}
}

// StagedKey returns the key that lists an upload under its staging area, or "" if its path is in none.
func StagedKey(name string, row *messages.MultipartRow) string {
	if area := model.StagingOf(row.GetPath()); area != "" {
		return stagedPrefix(area) + name
	}
	return ""
}

func stagedPrefix(area string) string { return table.PrefixStagedUpload + area + "\x00" }

// HasStagedUploads reports whether a staging area is the target of an upload.
func (c *State) HasStagedUploads(tenant, area string) bool {
	return c.Has(stagedPrefix(area) + owned(tenant, ""))
}

// EndStagedUploads ends the uploads into a staging area within the budget, and reports whether none is left.
func (c *State) EndStagedUploads(tenant, area string) bool {
	return c.drain(stagedPrefix(area)+owned(tenant, ""), func(rest string) {
		c.EndMultipart(namespace.ParseMultipart(owned(tenant, rest)))
	})
}

// SweepParts continues to remove the parts of uploads that have ended.
func (c *State) SweepParts() {
	c.drain(table.PrefixEndedParts, func(parts string) {
		if c.dropParts(parts) {
			c.Remove(table.PrefixEndedParts + parts)
		}
	})
}

func (c *State) dropParts(prefix string) (done bool) {
	return c.drain(table.PrefixPart+prefix, func(part string) {
		if row := table.Parts.Get(c, prefix+part); row != nil {
			c.ReleaseFile(row)
			table.Parts.Delete(c, prefix+part)
		}
	})
}

// drain calls remove with the rest of each key that has a prefix, until the budget is exhausted. It reports whether it
// has reached the end.
func (c *State) drain(prefix string, remove func(rest string)) (done bool) {
	for from := prefix; ; {
		key, _ := c.Seek(from)
		rest, found := strings.CutPrefix(key, prefix)
		// The first key is removed even without budget, so that every call makes progress.
		if !found || (from != prefix && c.Exhausted()) {
			return !found
		}
		remove(rest)
		from = key + "\x00"
	}
}

// UploadsPage answers an UploadsQuery.
func (c *State) UploadsPage(tenant string, m *messages.UploadsQuery) *messages.UploadsPage {
	page := &messages.UploadsPage{}
	root := owned(tenant, "")
	if !m.AllBuckets {
		root = namespace.MultipartName(tenant, &messages.MultipartRef{Bucket: m.Bucket})
	}
	add := func(name string, row *messages.MultipartRow) {
		_, ref := namespace.ParseMultipart(root + name)
		ref.Id = row.File.Version
		page.Uploads = append(page.Uploads, &messages.ListedUpload{Ref: ref, Row: row})
	}
	page.Next = table.Multiparts.Page(c, root, m.NamePrefix, m.After, m.Limit, add)
	return page
}
