package lifecyclexml

import (
	"cmp"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"maps"
	"math"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/lifecycle"
	"tiercel/cluster/model"
	"tiercel/httpapi/s3/storageclass"
	"tiercel/messages"
	"tiercel/messages/decode"
)

// renderedID begins the ID of an S3 rule that stands for a rule set by other means.
const renderedID = "tiercel-"

// ToRules returns the lifecycle rules of a bucket's directory after config has replaced its configuration. The result
// keeps the actions of the old rules that S3 cannot show.
func ToRules(dir string, config []Rule, old []*messages.LifecycleRule) ([]*messages.LifecycleRule, error) {
	sources := map[string][]Rule{}
	before := map[string]*messages.LifecycleRule{}
	// The prefixes of old rules are visited even if config has nothing for them, because they may have actions to keep.
	for _, rule := range old {
		sources[rule.Prefix] = nil
		before[rule.Prefix] = rule
	}
	for _, r := range config {
		if model.CheckPrefix(dir+r.keyPrefix()) != nil {
			return nil, badRule("no key can begin with the Prefix %.100q", r.keyPrefix())
		}
		sources[dir+r.keyPrefix()] = append(sources[dir+r.keyPrefix()], r)
	}
	var rules []*messages.LifecycleRule
	for _, prefix := range slices.Sorted(maps.Keys(sources)) {
		rule, err := mergeRules(prefix, sources[prefix])
		if err != nil {
			return nil, err
		}
		if len(sources[prefix]) > 0 {
			if rule.Source, err = json.Marshal(sources[prefix]); err != nil {
				return nil, err
			}
		}
		if len(rule.Source) > model.MaxRuleSourceBytes {
			return nil, badRule("too many rules have the prefix %q; combine them", prefix[len(dir):])
		}
		if before[prefix] != nil {
			keepInexpressible(rule, before[prefix], sources[prefix])
		}
		// A rule without actions is stored for its source, such as a disabled S3 rule, which the client must get back.
		if lifecycle.Acts(rule) || rule.Source != nil {
			rules = append(rules, rule)
		}
	}
	return rules, nil
}

// mergeRules combines the enabled S3 rules of one prefix. If several set an age, the lowest applies.
func mergeRules(prefix string, source []Rule) (*messages.LifecycleRule, error) {
	rule := &messages.LifecycleRule{Prefix: prefix}
	var versions []keptVersions
	// An age of 0 counts as not set.
	lower := func(age *uint64, days *int64) {
		if days != nil {
			*age = min(cmp.Or(*age, math.MaxUint64), uint64(*days)*daySeconds)
		}
	}
	for _, r := range source {
		if r.Status != "Enabled" {
			continue
		}
		if e := r.Expiration; e != nil {
			lower(&rule.ExpireAfterSeconds, e.Days)
			if e.ExpiredObjectDeleteMarker != nil && *e.ExpiredObjectDeleteMarker {
				rule.RemoveDeleteMarkers = true
			}
		}
		if t := r.Transition; t != nil {
			if rule.MoveToTier != 0 {
				return nil, Unsupported("more than one Transition for a prefix")
			}
			tier, _ := storageclass.Tier(t.StorageClass) // check has accepted it
			rule.MoveToTier = uint32(tier)
			lower(&rule.MoveAfterSeconds, t.Days)
		}
		if r.Versions != nil {
			versions = append(versions, r.Versions.kept())
		}
		if r.Uploads != nil {
			lower(&rule.AbortUploadsAfterSeconds, r.Uploads.DaysAfterInitiation)
		}
	}
	return rule, mergeVersions(rule, versions)
}

// keptVersions is a NoncurrentVersionExpiration in the units of a LifecycleRule.
type keptVersions struct {
	seconds uint64
	newest  uint32
}

// noDaysSeconds stands for a NewerNoncurrentVersions without NoncurrentDays. 0 would keep versions for ever.
const noDaysSeconds = 1

func (v *noncurrentDays) kept() keptVersions {
	k := keptVersions{seconds: noDaysSeconds}
	if v.NoncurrentDays != nil {
		k.seconds = uint64(*v.NoncurrentDays) * daySeconds
	}
	if v.NewerNoncurrentVersions != nil {
		k.newest = uint32(*v.NewerNoncurrentVersions)
	}
	return k
}

// mergeVersions gives a rule the expiration that removes all versions that the others remove. The lowest age of one and
// the lowest number of another would remove versions that both keep.
func mergeVersions(rule *messages.LifecycleRule, all []keptVersions) error {
	if len(all) == 0 {
		return nil
	}
	least := all[0]
	for _, k := range all {
		least = keptVersions{min(least.seconds, k.seconds), min(least.newest, k.newest)}
	}
	if !slices.Contains(all, least) {
		return Unsupported("a prefix with fewer days in one rule and fewer NewerNoncurrentVersions in another")
	}
	rule.KeepVersionsSeconds = &least.seconds
	rule.KeepNewestVersions = least.newest
	return nil
}

// keepInexpressible copies from the old rule what an S3 client could not have sent: eviction, the number of releases, a
// move to tier 1, keeping versions for ever, and the exact value of an age that it has read rounded up and sent back
// under the same ID.
func keepInexpressible(rule, old *messages.LifecycleRule, source []Rule) {
	// An ID with this prefix was made by renderRule: the client has read the configuration and put it back. Without
	// exact, that would turn an age of one hour into one day.
	sentBack := slices.ContainsFunc(source, func(r Rule) bool { return strings.HasPrefix(r.ID, renderedID) })
	exact := func(age *uint64, was uint64) {
		if sentBack && *age == uint64(*wholeDays(was))*daySeconds {
			*age = was
		}
	}
	exact(&rule.ExpireAfterSeconds, old.ExpireAfterSeconds)
	exact(&rule.MoveAfterSeconds, old.MoveAfterSeconds)
	exact(&rule.AbortUploadsAfterSeconds, old.AbortUploadsAfterSeconds)
	// This age has three states: nil is not set, 0 keeps versions for ever, and any other value is an age. S3 cannot
	// express the 0, so it is kept unless the client sets an age.
	if rule.KeepVersionsSeconds != nil {
		exact(rule.KeepVersionsSeconds, old.GetKeepVersionsSeconds())
	} else if old.GetKeepVersionsSeconds() == 0 {
		rule.KeepVersionsSeconds = old.KeepVersionsSeconds
	}
	if rule.MoveToTier == 0 && model.Tier(old.MoveToTier) == model.TierCritical {
		rule.MoveToTier = old.MoveToTier
		rule.MoveAfterSeconds = old.MoveAfterSeconds
	}
	rule.Evict = old.Evict
	rule.KeepReleases = old.KeepReleases
	rule.BuildImages = old.BuildImages
}

// wholeDays rounds an age up.
func wholeDays(seconds uint64) *int64 { return new(int64((seconds + daySeconds - 1) / daySeconds)) }

// FromRules returns the S3 rules for the lifecycle rules of a bucket's directory. They are those that a client
// has written, unless a rule was set or changed by other means.
func FromRules(dir string, rules []*messages.LifecycleRule) (config []Rule) {
	for _, rule := range rules {
		var source []Rule
		if decode.Small.JSON(rule.Source, &source) != nil {
			source = nil
		}
		// The rule has no source, or was changed by other means since. Show its real actions in place of the enabled S3
		// rules. The disabled ones have no effect, and stay.
		if !describes(source, rule) {
			source = slices.DeleteFunc(source, func(r Rule) bool { return r.Status == "Enabled" })
			source = append(source, renderRule(strings.TrimPrefix(rule.Prefix, dir), rule)...)
		}
		config = append(config, source...)
	}
	// Restore the client's order. Rendered rules have no position, and come last.
	slices.SortStableFunc(config, func(a, b Rule) int {
		return cmp.Compare(cmp.Or(a.Position, math.MaxInt), cmp.Or(b.Position, math.MaxInt))
	})
	return config
}

// describes reports whether putting source would leave the actions of the rule as they are.
func describes(source []Rule, rule *messages.LifecycleRule) bool {
	again, err := mergeRules(rule.Prefix, source)
	if err != nil {
		return false
	}
	keepInexpressible(again, rule, source)
	// These two fields are not actions, so they are left out of the comparison.
	again.Source = rule.Source
	again.Author = rule.Author
	return proto.Equal(again, rule)
}

// renderRule returns S3 rules for the actions of a rule that S3 can express.
func renderRule(keyPrefix string, rule *messages.LifecycleRule) (config []Rule) {
	// IDs must be unique in a configuration. The source is hashed, too, because it can hold a disabled rule with an ID
	// that was rendered earlier for this prefix.
	id := fmt.Sprintf("%s%08x", renderedID, crc32.ChecksumIEEE(append([]byte(keyPrefix), rule.Source...)))
	empty := Rule{ID: id, Status: "Enabled", Filter: &ruleFilter{Prefix: &keyPrefix}}
	r := empty
	if rule.ExpireAfterSeconds != 0 {
		r.Expiration = &expiration{Days: wholeDays(rule.ExpireAfterSeconds)}
	}
	if tier := model.Tier(rule.MoveToTier); tier == model.TierImportant || tier == model.TierRebuildable {
		class := storageclass.Of(rule.MoveToTier)
		r.Transition = &transition{wholeDays(rule.MoveAfterSeconds), class}
	}
	if keep := rule.GetKeepVersionsSeconds(); keep != 0 {
		r.Versions = &noncurrentDays{NoncurrentDays: wholeDays(keep)}
		if n := rule.KeepNewestVersions; n != 0 {
			r.Versions.NewerNoncurrentVersions = new(int64(n))
			if keep == noDaysSeconds {
				r.Versions.NoncurrentDays = nil
			}
		}
	}
	if rule.AbortUploadsAfterSeconds != 0 {
		r.Uploads = &uploadDays{wholeDays(rule.AbortUploadsAfterSeconds)}
	}
	if r != empty {
		config = append(config, r)
	}
	if rule.RemoveDeleteMarkers { // S3 does not allow it in one Expiration with Days
		empty.ID = id + "-markers"
		empty.Expiration = &expiration{ExpiredObjectDeleteMarker: new(true)}
		config = append(config, empty)
	}
	return config
}
