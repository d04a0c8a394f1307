package policy

import (
	"slices"
	"strings"
)

// Vocabulary is the actions that a new policy may name.
type Vocabulary struct {
	BucketActions, ObjectActions []string // such as "s3:GetObject"
}

// Check returns invalid_argument if a part of a new policy would have no effect, or if its patterns cost too much.
func (p *Policy) Check(v Vocabulary) error {
	passes := 0
	for i := range p.statements {
		s := &p.statements[i]
		if err := s.check(v, p.bucket); err != nil {
			return err
		}
		passes += passesOf(s.actions) + passesOf(s.resources)
		for _, c := range s.conditions {
			passes += c.passes
		}
	}
	if passes > maxPasses {
		return malformed("The patterns with text between two * have a cost of %d; the limit is %d", passes, maxPasses)
	}
	return nil
}

func passesOf(patterns []pattern) (sum int) {
	for _, p := range patterns {
		sum += p.passes
	}
	return sum
}

func (s *statement) check(v Vocabulary, bucket string) error {
	// "*" includes every named principal, and must stand alone.
	if len(s.principals) > 1 && slices.Contains(s.principals, everybody) {
		return errPrincipal
	}
	session := bucket == ""
	if session && s.effect == Allow {
		return nil // tools also allow actions of other services, and an Allow without an effect opens nothing
	}
	// Each action needs a resource of its kind: the bucket itself, or objects in it. A session's policy is for all
	// buckets, so any resource without a slash can be one.
	var hasBucket, hasObjects bool
	for _, r := range s.resources {
		if r.text != "*" && !strings.HasPrefix(r.text, ARNPrefix) {
			return errResource
		}
		hasBucket = hasBucket || r.matches(ARNPrefix+bucket) || (session && !strings.Contains(r.text, "/"))
		hasObjects = hasObjects || strings.ContainsAny(r.text, "/*")
	}
	for i, action := range s.actions {
		if action.text == "*" || action.text == "s3:*" {
			continue
		}
		matches := func(name string) bool { return action.matches(strings.ToLower(name)) }
		onBucket := slices.ContainsFunc(v.BucketActions, matches)
		onObjects := slices.ContainsFunc(v.ObjectActions, matches)
		if !strings.HasPrefix(action.text, "s3:") || (!onBucket && !onObjects) {
			return malformed("Policy has invalid action: %.100q is unknown or not supported", s.actionNames[i])
		}
		if !strings.ContainsAny(action.text, "*?") && !s.conditionsApplyTo(action.text) {
			return malformed("Conditions do not apply to combination of actions and resources in statement")
		}
		if onObjects && strings.HasPrefix(action.text, "s3:*") {
			// s3:*Object* is meant for objects, although it matches s3:GetBucketObjectLockConfiguration.
			onBucket = false
		}
		if applies := (onBucket && hasBucket) || (onObjects && hasObjects); !applies {
			return malformed("Action does not apply to any resource(s) in statement")
		}
	}
	return nil
}

// conditionsApplyTo reports whether a request for an action can have the key of every condition.
func (s *statement) conditionsApplyTo(action string) bool {
	return !slices.ContainsFunc(s.conditions, func(c condition) bool {
		return c.actions != nil && !slices.ContainsFunc(c.actions, func(p pattern) bool { return p.matches(action) })
	})
}
