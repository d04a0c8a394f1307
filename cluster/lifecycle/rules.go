package lifecycle

import (
	"fmt"
	"slices"
	"strings"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// Rules are the rules of one tenant, ordered by prefix. Neither the slice nor a rule is changed in place.
type Rules []*messages.LifecycleRule

// At returns the rule with exactly this prefix, or nil.
func (r Rules) At(prefix string) *messages.LifecycleRule {
	i, found := slices.BinarySearchFunc(r, prefix, func(rule *messages.LifecycleRule, prefix string) int {
		return strings.Compare(rule.Prefix, prefix)
	})
	if found {
		return r[i]
	}
	return nil
}

// Causing returns the rule that has caused a deletion at a path, or nil.
func (r Rules) Causing(kind messages.AuditEffect_Kind, path string) *messages.LifecycleRule {
	// Backwards, the longest prefix of the path comes first.
	for _, rule := range slices.Backward(r) {
		var sets bool
		switch kind {
		case messages.AuditEffect_EXPIRE:
			sets = rule.ExpireAfterSeconds != 0
		case messages.AuditEffect_EXPIRE_VERSIONS:
			sets = rule.KeepVersionsSeconds != nil
		case messages.AuditEffect_EVICT:
			sets = rule.Evict
		default:
			sets = rule.KeepReleases != 0
		}
		if sets && strings.HasPrefix(path, rule.Prefix) {
			return rule
		}
	}
	return nil
}

// After returns the rules as they are after a valid change, and how many of the present ones it removes.
func (r Rules) After(set *messages.SetLifecycle) (next Rules, removed int) {
	next = slices.DeleteFunc(slices.Clone(r), func(rule *messages.LifecycleRule) bool { return replaces(set, rule) })
	removed = len(r) - len(next)
	next = append(next, set.Rules...)
	slices.SortFunc(next, func(a, b *messages.LifecycleRule) int { return strings.Compare(a.Prefix, b.Prefix) })
	return next, removed
}

func replaces(set *messages.SetLifecycle, rule *messages.LifecycleRule) bool {
	return rule.GetPrefix() == set.Prefix || (set.Below && strings.HasPrefix(rule.GetPrefix(), set.Prefix))
}

// Acts reports whether a rule sets any action.
func Acts(r *messages.LifecycleRule) bool {
	return r.ExpireAfterSeconds != 0 || r.MoveToTier != 0 || r.Evict || r.KeepVersionsSeconds != nil ||
		r.RemoveDeleteMarkers || r.AbortUploadsAfterSeconds != 0 || r.KeepReleases != 0 || r.BuildImages
}

// BadField returns the first invalid field of a change, and what it must be. The field is "" if there is none.
func BadField(set *messages.SetLifecycle) (field, mustBe string) {
	const prefix = `the beginning of a path, such as "/cache/", outside of ` + model.RecordsDir
	if !validPrefix(set.GetPrefix()) {
		return "prefix", prefix
	}
	seen := make(map[string]bool, len(set.Rules))
	for _, r := range set.Rules {
		switch {
		case !replaces(set, r) || !validPrefix(r.Prefix):
			return "prefix", prefix
		case seen[r.Prefix]:
			return "prefix", "different for each rule"
		// Source has the S3 rules from which a rule was made. S3 clients read them back, so such a rule needs no
		// action.
		case !Acts(r) && len(r.Source) == 0:
			return "rule", "one with at least one action"
		case r.MoveToTier > uint32(model.TierRebuildable) || (r.MoveToTier == 0 && r.MoveAfterSeconds != 0):
			return "move_to_tier", "1, 2 or 3"
		case max(r.ExpireAfterSeconds, r.MoveAfterSeconds, r.GetKeepVersionsSeconds(), r.AbortUploadsAfterSeconds) >
			model.MaxKeepSeconds:
			return "age", "at most 100 years"
		case r.KeepNewestVersions > model.MaxKeptVersions, r.KeepNewestVersions != 0 && r.GetKeepVersionsSeconds() == 0:
			return "keep_newest_versions",
				fmt.Sprintf("at most %d, and have a positive keep_versions_seconds", model.MaxKeptVersions)
		case r.KeepReleases > model.MaxKeptReleases:
			return "keep_releases", fmt.Sprintf("at most %d", model.MaxKeptReleases)
		case len(r.Source) > model.MaxRuleSourceBytes:
			return "source", fmt.Sprintf("at most %d bytes", model.MaxRuleSourceBytes)
		}
		seen[r.Prefix] = true
	}
	return "", ""
}

// Invalid returns the error for a result of BadField, or nil if there is no bad field.
func Invalid(field, mustBe string) error {
	if field == "" {
		return nil
	}
	return model.Errorf(model.CodeInvalidArgument, "lifecycle", "the %s must be %s", field, mustBe)
}

func validPrefix(prefix string) bool {
	return prefix != "" && model.CheckPrefix(prefix) == nil && !model.InRecordsDir(prefix)
}
