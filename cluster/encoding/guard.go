package encoding

import (
	"strings"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// Guard returns the longest rule of an admin for a path, if that rule encrypts, and otherwise nil. Only an admin can
// store a file there without encryption, or without the rule's named key.
func Guard(rules []*messages.EncodingRule, path string) *messages.EncodingRule {
	rule := longest(rules, model.Destination(path))
	for rule != nil && !rule.ByAdmin {
		rule = longest(rules, rule.Prefix[:len(rule.Prefix)-1])
	}
	if !rule.GetEncrypt() {
		return nil
	}
	return rule
}

// meets reports whether a rule encrypts as a guard requires. Both may be nil.
func meets(rule, guard *messages.EncodingRule) bool {
	return guard == nil || (rule.GetEncrypt() && (guard.KeyName == "" || guard.KeyName == rule.KeyName))
}

// CheckMove returns permission_denied if a rename needs an admin, because it brings content under a guard that was not
// written under an equal one. from and to are files, or directories with their last slash.
func CheckMove(rules []*messages.EncodingRule, from, to string) error {
	from = model.Destination(from)
	to = model.Destination(to)
	rests := []string{""} // the places at which the rule of either side changes
	for _, rule := range rules {
		for _, dir := range []string{from, to} {
			if rest, below := strings.CutPrefix(rule.Prefix, dir); below && strings.HasSuffix(dir, "/") {
				rests = append(rests, rest)
			}
		}
	}
	for _, rest := range rests {
		if guard := Guard(rules, to+rest); !meets(Guard(rules, from+rest), guard) {
			return model.Errorf(model.CodePermissionDenied, "move",
				"an admin's rule encrypts %s, and a move does not encrypt; copy the files instead", guard.Prefix).
				With("needed_role", string(model.RoleAdmin))
		}
	}
	return nil
}
