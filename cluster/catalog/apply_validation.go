package catalog

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// checkName refuses a tenant or path that is not canonical, because a stored file must remain possible to list, recover
// and delete. It also guards the rows of releases: every command that changes a file by its path calls it.
func (c *Catalog) checkName(tenant, path string) *messages.CommandResult {
	if checkOwner(tenant) != nil {
		return refuse("bad_tenant")
	}
	if model.CheckStoredPath(path) != nil {
		return refuse("bad_path")
	}
	if model.IsReleaseRow(path) {
		return refuse("release_row")
	}
	return nil
}

// checkAttributes refuses a file with attributes that a row must not have.
func (c *Catalog) checkAttributes(e entry, file *messages.FileAttributes) *messages.CommandResult {
	path := file.GetPath()
	if file.GetLinkStamp() != nil && model.CheckStoredPath(path) == nil {
		path = release.UserPath(path) // receiveReleaseFile decides
	}
	if refused := c.checkName(file.GetTenant(), path); refused != nil && !c.refills(e, file) {
		return refused
	}
	if file.SizeBytes > model.MaxContentBytes {
		return tooLarge("size_bytes", model.MaxContentBytes)
	}
	if !validTier(file.Tier) {
		return badField("tier")
	}
	if field, _ := BadAttribute(file, e.cmd.IdempotencyKey); field != "" {
		return badField(field)
	}
	return nil
}

// BadAttribute returns the first attribute from a client that apply would refuse, and what it must be. The field is ""
// if there is none. A gateway calls it before it stores any content.
func BadAttribute(file *messages.FileAttributes, idempotencyKey string) (field, mustBe string) {
	const text = "UTF-8 of at most %d bytes"
	switch {
	case file.TierAsked > uint32(model.TierRebuildable):
		return "tier_asked", "1, 2 or 3"
	case !validText(file.ContentType, model.MaxContentTypeBytes):
		return "content_type", fmt.Sprintf(text, model.MaxContentTypeBytes)
	case !validText(idempotencyKey, model.MaxIdempotencyKeyBytes):
		return "idempotency_key", fmt.Sprintf(text, model.MaxIdempotencyKeyBytes)
	case !validMeta(file.Meta):
		return "meta", fmt.Sprintf(text+" in at most %d named entries", model.MaxMetaBytes, model.MaxMetaEntries)
	}
	return "", ""
}

func validMeta(meta map[string]string) bool {
	if len(meta) == 0 {
		return true
	}
	if len(meta) > model.MaxMetaEntries {
		return false
	}
	total, valid := 0, true
	for name, value := range meta { // a sum: the order does not matter
		total += len(name) + len(value)
		valid = valid && name != "" && utf8.ValidString(name) && utf8.ValidString(value)
	}
	return valid && total <= model.MaxMetaBytes
}

// validText reports whether s is UTF-8 of at most this length. It may be empty.
func validText(s string, most int) bool { return len(s) <= most && utf8.ValidString(s) }

// validName reports whether s can be used in a key and printed.
func validName(s string) bool {
	return s != "" && validText(s, MaxNameBytes) && strings.IndexFunc(s, unicode.IsControl) < 0
}

// validNames reports whether there are 1 to most names, all valid and different.
func validNames(names []string, most int) bool {
	if len(names) == 0 || len(names) > most {
		return false
	}
	for i, name := range names {
		if !validName(name) || slices.Contains(names[:i], name) {
			return false
		}
	}
	return true
}

func signed(v int64) string { return strconv.FormatInt(v, 10) }
