package encoding

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// The rules of a tenant are one row and one message, and the catalog keeps those of all tenants in memory.
const (
	MaxRules     = 1_000     // of a tenant
	MaxRuleBytes = 128 << 10 // of all their prefixes and key names
	MaxTenants   = 10_000    // that have rules

	maxKeyNameBytes = 256
)

// MaxSchemes limits the erasure schemes in a tenant's rules. Each needs its own open volumes, and all tenants share the
// limit on those.
const MaxSchemes = 4

// For returns the rule with the longest prefix of a path, or nil. The rules must be sorted by prefix. A staged file and
// a file of a release get the rule of the path at which users see them.
func For(rules []*messages.EncodingRule, path string) *messages.EncodingRule {
	if len(rules) == 0 {
		return nil
	}
	// Pushed objects are stored before their final path is known.
	if model.InObjectStaging(path) {
		return forAnyPathIn(rules, model.Destination(model.StagingOf(path)))
	}
	return longest(rules, model.Destination(release.UserPath(path)))
}

// forAnyPathIn returns the rule for content that may get any path in a directory. It is the rule of the directory, but
// encrypts if any rule within the directory does.
func forAnyPathIn(rules []*messages.EncodingRule, dir string) *messages.EncodingRule {
	own := longest(rules, dir)
	if own.GetEncrypt() {
		return own
	}
	for i, _ := search(rules, dir); i < len(rules) && strings.HasPrefix(rules[i].Prefix, dir); i++ {
		if inner := rules[i]; inner.Encrypt {
			return &messages.EncodingRule{
				Prefix: inner.Prefix, Encrypt: true, KeyName: inner.KeyName, Erasure: own.GetErasure(),
				Compress: own.GetCompress() && inner.Compress, // lengths reveal something about content
			}
		}
	}
	return own
}

func longest(rules []*messages.EncodingRule, path string) *messages.EncodingRule {
	for {
		at, found := search(rules, path)
		if found {
			return rules[at]
		}
		if at == 0 {
			return nil
		}
		// A prefix of the path sorts before it, so it is also a prefix of the preceding rule.
		before := rules[at-1].Prefix
		common := 0
		for common < len(before) && before[common] == path[common] {
			common++
		}
		rules = rules[:at]
		path = path[:common]
	}
}

func search(rules []*messages.EncodingRule, prefix string) (at int, found bool) {
	return slices.BinarySearchFunc(rules, prefix, func(r *messages.EncodingRule, prefix string) int {
		return strings.Compare(r.Prefix, prefix)
	})
}

// At returns the rule with exactly this prefix, or nil.
func At(rules []*messages.EncodingRule, prefix string) *messages.EncodingRule {
	if at, found := search(rules, prefix); found {
		return rules[at]
	}
	return nil
}

// Check returns invalid_argument if a command is malformed.
func Check(set *messages.SetEncoding) error {
	r := set.GetRule()
	problem := ""
	switch prefix := r.GetPrefix(); {
	case prefix == "" || model.CheckPrefix(prefix) != nil || model.InRecordsDir(prefix):
		problem = `the prefix must be the beginning of a path, such as "/models/", outside of ` + model.RecordsDir
	case model.StagingOf(prefix) != "":
		problem = "staged files follow the rule of their final path; set the rule there"
	case r.Erasure != 0 && !model.Scheme(r.Erasure).Valid():
		problem = "the erasure scheme is not valid"
	case (r.KeyName != "" && !r.Encrypt) || len(r.KeyName) > maxKeyNameBytes:
		problem = fmt.Sprintf("a key name needs encrypt, and has at most %d bytes", maxKeyNameBytes)
	default:
		return model.CheckTenant(set.Tenant)
	}
	return model.Errorf(model.CodeInvalidArgument, "set encoding rule", "%s", problem)
}

// CheckWriter returns permission_denied if a command needs an admin, because it removes or overrides the encryption of
// a rule, or its named key. S3 may change a rule that it has created, unless that is an admin's.
func CheckWriter(rules []*messages.EncodingRule, set *messages.SetEncoding) error {
	old := At(rules, set.Rule.Prefix)
	encrypts := set.Rule.Encrypt && !set.Remove
	// The command comes from S3, and so did the rule at its prefix. It is judged as if that rule did not exist.
	if set.OnlyEncryption && old.GetInherits() && !old.ByAdmin {
		rules = slices.DeleteFunc(slices.Clone(rules), func(r *messages.EncodingRule) bool { return r == old })
		old = nil
	}
	// The command leaves a rule that hides the one above it, so it is compared with whatever applies there now. The
	// other commands remove a rule, or return it to the encryption of the rule above. Only the rule at the prefix
	// itself can object to those.
	if encrypts || (!set.Remove && !set.OnlyEncryption) {
		old = longest(rules, set.Rule.Prefix)
	}
	// Anybody may replace the default key (an empty name) by a named one, but not a named key by another.
	if !old.GetEncrypt() || (encrypts && (old.KeyName == "" || old.KeyName == set.Rule.KeyName)) {
		return nil
	}
	return model.Errorf(model.CodePermissionDenied, "set encoding rule",
		"the rule of %s requires encryption; removing or overriding that or its key needs the role admin", old.Prefix).
		With("needed_role", string(model.RoleAdmin))
}

// After returns the rules after a command that Check accepts. It does not change its arguments.
func After(old []*messages.EncodingRule, set *messages.SetEncoding) *messages.EncodingRules {
	rules := slices.Clone(old)
	at, found := search(rules, set.Rule.Prefix)
	if found {
		rules = slices.Delete(rules, at, at+1)
	}
	if r := replacement(set, At(old, set.Rule.Prefix), longest(rules, set.Rule.Prefix)); r != nil {
		rules = slices.Insert(rules, at, r)
	}
	// The changed rule and those below it are adjusted to their guards, and to the rules from which they inherit. A
	// prefix sorts before its extensions, so each rule sees the final state of those above it.
	for i := at; i < len(rules) && strings.HasPrefix(rules[i].Prefix, set.Rule.Prefix); i++ {
		if guard := Guard(rules, rules[i].Prefix); !meets(rules[i], guard) { // it may be older than the guard
			rules[i] = proto.CloneOf(rules[i])
			rules[i].Encrypt = true
			rules[i].KeyName = guard.KeyName
		}
		if rules[i].Inherits {
			above := longest(rules[:i], rules[i].Prefix)
			rules[i] = proto.CloneOf(rules[i])
			rules[i].Erasure = above.GetErasure()
			rules[i].Compress = above.GetCompress()
		}
	}
	return &messages.EncodingRules{Rules: rules, Version: version(rules)}
}

// replacement returns the rule that takes the place of old, or nil. above is the next shorter rule. Both may be nil.
func replacement(set *messages.SetEncoding, old, above *messages.EncodingRule) *messages.EncodingRule {
	layout := set.Rule
	encryption := set.Rule
	inherits := set.OnlyEncryption && (old == nil || old.Inherits)
	// A rule that inherits all else and does not encrypt would set nothing, and is removed.
	if set.Remove || (inherits && !set.Rule.Encrypt) {
		return nil
	}
	if set.OnlyEncryption {
		layout = old
		// S3 has deleted the encryption of a full rule. The prefix then gets that of the rule above, which may be none.
		if !set.Rule.Encrypt && old.Encrypt {
			encryption = above
		}
	}
	return &messages.EncodingRule{
		Prefix: set.Rule.Prefix, Erasure: layout.GetErasure(), Compress: layout.GetCompress(),
		Encrypt: encryption.GetEncrypt(), KeyName: encryption.GetKeyName(), Inherits: inherits,
		// An admin's rule stays one if another principal changes it without switching encryption on or off.
		ByAdmin: set.ByAdmin || (old.GetByAdmin() && old.Encrypt == encryption.GetEncrypt()),
	}
}

// version returns a hash of all that affects a write, so a restored catalog cannot reuse it for other rules. 0 is
// reserved for a tenant without rules.
func version(rules []*messages.EncodingRule) uint64 {
	if len(rules) == 0 {
		return 0
	}
	var text []byte
	for _, r := range rules {
		text = fmt.Appendln(text, len(r.Prefix), r.Prefix, r.Erasure, r.Compress, r.Encrypt, len(r.KeyName), r.KeyName)
	}
	return max(1, xxhash.Sum64(text))
}

// Bytes returns what the rules count towards MaxRuleBytes.
func Bytes(rules []*messages.EncodingRule) (n int) {
	for _, r := range rules {
		n += len(r.Prefix) + len(r.KeyName)
	}
	return n
}

// Schemes returns the distinct erasure schemes of the rules, such as "4+2", in order.
func Schemes(rules []*messages.EncodingRule) (schemes []string) {
	for _, r := range rules {
		if s := model.Scheme(r.Erasure); s.Coded() {
			schemes = append(schemes, s.Label())
		}
	}
	slices.Sort(schemes)
	return slices.Compact(schemes)
}

// Outdated returns the error for a write that has applied other rules than those with the current version.
func Outdated(current uint64) error {
	return model.Errorf(model.CodeConflict, "begin", "the encoding rules have just changed; try again").
		With(model.DetailReason, model.ReasonRulesChanged).With(detailVersion, fmt.Sprint(current))
}

const detailVersion = "rules_version"

// IsCurrent reports whether err is Outdated(version): the error names this version as the current one. A writer that
// has cached these rules since its write failed can retry without reading them again.
func IsCurrent(version uint64, err error) bool {
	e, ok := errors.AsType[*model.Error](err)
	return ok && e.Details[detailVersion] == fmt.Sprint(version)
}

// UnknownSize stands for the size of a file whose parts are still arriving.
const UnknownSize = math.MaxUint64

// LargeEnough reports whether a record gets the scheme of its rule. All sizes are in bytes. A small record gets it only
// as a piece of a large file, which would otherwise be no more durable than the replicas of its tail. body is the size
// of the record as stored, content its size before encoding, and file that of the whole file, or UnknownSize.
func LargeEnough(s *messages.Settings, body, content, file uint64) bool {
	return body > 0 && (body >= s.GetErasureMinBytes() || (file > content && file >= s.GetErasureMinBytes()))
}
