package core

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"tiercel/cluster/model"
)

// ValidText reports whether s is UTF-8 of at most this length. It may be empty.
func ValidText(s string, most int) bool { return len(s) <= most && utf8.ValidString(s) }

// ValidName reports whether s can be used in a key and printed.
func ValidName(s string) bool {
	return s != "" && ValidText(s, MaxNameBytes) && strings.IndexFunc(s, unicode.IsControl) < 0
}

// ValidNames reports whether there are 1 to most names, all valid and different.
func ValidNames(names []string, most int) bool {
	if len(names) == 0 || len(names) > most {
		return false
	}
	for i, name := range names {
		if !ValidName(name) || slices.Contains(names[:i], name) {
			return false
		}
	}
	return true
}

// CheckOwner refuses a tenant that cannot have files. The system's own tenant can, but no client can name it
// (model.CheckTenant).
func CheckOwner(tenant string) error {
	if tenant == model.SystemTenant {
		return nil
	}
	return model.CheckTenant(tenant)
}

func ValidTier(tier uint32) bool {
	return tier >= uint32(model.TierCritical) && tier <= uint32(model.TierRebuildable)
}
