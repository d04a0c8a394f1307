package namespace

import (
	"fmt"
	"unicode/utf8"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// CheckName refuses a tenant or path that is not canonical, because a stored file must remain possible to list, recover
// and delete. It also guards releases and staging areas: every command that changes a file by its path calls it.
func (c *State) CheckName(tenant, path string) *messages.CommandResult {
	if core.CheckOwner(tenant) != nil {
		return refusal.New("bad_tenant")
	}
	return c.checkPath(tenant, path)
}

func (c *State) checkPath(tenant, path string) *messages.CommandResult {
	if model.CheckStoredPath(path) != nil {
		return refusal.New("bad_path")
	}
	if model.InReleasesDir(path) {
		return refusal.New("release_row")
	}
	return c.CheckStagingOpen(tenant, path)
}

// CheckAttributes refuses a file with attributes that a row must not have.
func (c *State) CheckAttributes(e core.Entry, file *messages.FileAttributes) *messages.CommandResult {
	path := file.GetPath()
	if file.GetLinkStamp() != nil && model.CheckStoredPath(path) == nil {
		// A link may write into a release, which CheckName rejects. So check the plain path that the file stands for.
		// The link's own rule (receiveReleaseFile) decides whether the release may get this file.
		path = release.UserPath(path)
	}
	// CheckName rejects every path within a release. The one local write that is allowed there is a refill.
	if refused := c.CheckName(file.GetTenant(), path); refused != nil && !c.refills(e, file) {
		return refused
	}
	if file.SizeBytes > model.MaxContentBytes {
		return refusal.TooLarge("size_bytes", model.MaxContentBytes)
	}
	if !core.ValidTier(file.Tier) {
		return refusal.BadField("tier")
	}
	if field, _ := BadAttribute(file, e.Cmd.IdempotencyKey); field != "" {
		return refusal.BadField(field)
	}
	return c.checkTierChange(e, file)
}

// BadAttribute returns the first attribute from a client that apply would refuse, and what it must be. The field is ""
// if there is none. A gateway calls it before it stores any content.
func BadAttribute(file *messages.FileAttributes, idempotencyKey string) (field, mustBe string) {
	const text = "UTF-8 of at most %d bytes"
	switch {
	case file.TierAsked > uint32(model.TierRebuildable):
		return "tier_asked", "1, 2 or 3"
	case !core.ValidText(file.ContentType, model.MaxContentTypeBytes):
		return "content_type", fmt.Sprintf(text, model.MaxContentTypeBytes)
	case !core.ValidText(idempotencyKey, model.MaxIdempotencyKeyBytes):
		return "idempotency_key", fmt.Sprintf(text, model.MaxIdempotencyKeyBytes)
	case !file.Digests.Valid():
		return "digests", "well-formed"
	case !validEncryption(file.Encryption):
		return "encryption", "well-formed"
	case !ValidMeta(file.Meta):
		return "meta", fmt.Sprintf(text+" in at most %d named entries", model.MaxMetaBytes, model.MaxMetaEntries)
	}
	return "", ""
}

// maxVerifierBytes has room for the salt and the MAC of a customer's key.
const maxVerifierBytes = 64

// validEncryption reports whether e, which may be nil, has only the fields of its mode.
func validEncryption(e *messages.Encryption) bool {
	switch model.EncryptionMode(e.GetMode()) {
	case model.WithDefaultKey:
		return e.KeyName == "" && len(e.Verifier) == 0
	case model.WithNamedKey:
		return core.ValidName(e.KeyName) && len(e.Verifier) == 0
	case model.WithCustomerKey:
		return e.KeyName == "" && len(e.Verifier) <= maxVerifierBytes
	}
	return e == nil
}

func ValidMeta(meta map[string]string) bool {
	if len(meta) == 0 {
		return true
	}
	if len(meta) > model.MaxMetaEntries {
		return false
	}
	total := 0
	valid := true
	for name, value := range meta { // a sum: the order does not matter
		total += len(name) + len(value)
		valid = valid && name != "" && utf8.ValidString(name) && utf8.ValidString(value)
	}
	return valid && total <= model.MaxMetaBytes
}

// CheckRequestedTier refuses a file whose tier was requested by name and is not licensed. Files that get their tier
// from their path are stored in any case, with as many copies as there are.
func (c *State) CheckRequestedTier(tenant string, asked uint32) *messages.CommandResult {
	if asked == 0 || tenant == model.SystemTenant { // the archive of the catalog needs no licence
		return nil
	}
	return c.Unlicensed(c.Grant().DenyTier(model.Tier(asked)))
}

// refills reports whether a write only gives a file of a release another copy of its content, in its tier. A node that
// replays lost changes does that if compaction had moved the content. It sets the condition SameContent, which no
// request of a client has for a path within a release.
func (c *State) refills(e core.Entry, file *messages.FileAttributes) bool {
	if place, _ := release.Parse(file.GetPath()); place.Kind != release.KindFile || e.Cmd.GetComposeFile() != nil {
		return false
	}
	old := c.FileAt(FileKey(file.Tenant, file.Path))
	return file.LinkStamp == nil && SameContent(file, old) && file.Tier == old.Tier &&
		file.ContentType == old.ContentType
}
