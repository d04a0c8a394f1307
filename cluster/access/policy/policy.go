package policy

import (
	"slices"
	"strings"
)

// ARNPrefix precedes the name of a bucket in a resource.
const ARNPrefix = "arn:aws:s3:::"

// everybody is the principal that includes unsigned requests.
const everybody = "*"

// Effect is the result of a decision. It is empty if no statement applies.
type Effect string

// The effects of statements.
const (
	Allow Effect = "Allow"
	Deny  Effect = "Deny"
)

// Policy is the policy of one bucket. It is never modified.
type Policy struct {
	bucket     string
	statements []statement

	opensRepositories bool
}

type statement struct {
	effect             Effect
	principals         []string
	actionNames        []string // as written
	actions, resources []pattern
	conditions         []condition
}

// Attempt is one action on one resource.
type Attempt struct {
	Principal        string // empty for an unsigned request
	Action, Resource string
	// Fact returns the value of a condition key, if the request has one. The key is one of the Key constants; that of a
	// tag is followed by the tag's name. A decision requests each key at most once.
	Fact func(key string) (value string, ok bool)
}

// Decide returns Deny if any statement denies an attempt, else Allow if any allows it.
func (p *Policy) Decide(a *Attempt) Effect { return p.decide(a, true) }

// DecideNamed is like Decide, but ignores statements that allow something to everybody.
func (p *Policy) DecideNamed(a *Attempt) Effect { return p.decide(a, false) }

// Public reports whether the policy allows anything to everybody, under any conditions.
func (p *Policy) Public() bool {
	return slices.ContainsFunc(p.statements, func(s statement) bool {
		return s.effect == Allow && slices.Contains(s.principals, everybody)
	})
}

// AllowsPrincipal reports whether a statement allows anything to a principal by its name, under any conditions.
func (p *Policy) AllowsPrincipal(name string) bool {
	return slices.ContainsFunc(p.statements, func(s statement) bool {
		return s.effect == Allow && slices.Contains(s.principals, name)
	})
}

// AllowsByName reports whether a statement allows an action by its name, and not only by a pattern.
func (p *Policy) AllowsByName(action string) bool {
	action = strings.ToLower(action)
	return slices.ContainsFunc(p.statements, func(s statement) bool {
		return s.effect == Allow && slices.ContainsFunc(s.actions, func(a pattern) bool { return a.text == action })
	})
}

func (p *Policy) decide(a *Attempt, allowPublic bool) (result Effect) {
	d := decision{Attempt: a, action: strings.ToLower(a.Action), budget: maxPasses * exactBytes}
	for i := range p.statements {
		s := &p.statements[i]
		// DecideNamed ignores only the Allows for everybody. A Deny for everybody still applies.
		public := slices.Contains(s.principals, everybody) && (allowPublic || s.effect == Deny)
		if !public && !slices.Contains(s.principals, a.Principal) {
			continue
		}
		// An unknown result fails closed: it is enough for a Deny, but not for an Allow.
		switch applies := d.applies(s); {
		case s.effect == Deny && applies != no:
			return Deny
		case applies == yes:
			result = Allow
		}
	}
	return result
}

// truth is a value of three-valued logic, in which min is "and" and max is "or".
type truth int8

const (
	no truth = iota - 1
	unknown
	yes
)

func truthOf(b bool) truth {
	if b {
		return yes
	}
	return no
}

// decision is the state of one call of decide.
type decision struct {
	*Attempt
	action string // in lower case
	budget int    // bytes that patterns may still search
	facts  map[string]fact
}

type fact struct {
	value   string
	present bool
}

func (d *decision) applies(s *statement) truth {
	result := d.matchAny(s.actions, d.action)
	if result != no {
		result = min(result, d.matchAny(s.resources, d.Resource))
	}
	for i := 0; i < len(s.conditions) && result != no; i++ {
		result = min(result, s.conditions[i].holds(d))
	}
	return result
}

func (d *decision) matchAny(patterns []pattern, text string) truth {
	result := no
	for i := range patterns {
		cost := patterns[i].passes * len(text)
		// A cheaper pattern after this one may still match, and so give a definite result.
		if cost > d.budget {
			result = unknown
			continue
		}
		d.budget -= cost
		if patterns[i].matches(text) {
			return yes
		}
	}
	return result
}

func (d *decision) fact(key string) fact {
	f, cached := d.facts[key]
	if !cached && d.Fact != nil {
		if d.facts == nil {
			d.facts = map[string]fact{}
		}
		f.value, f.present = d.Fact(key)
		d.facts[key] = f
	}
	return f
}
