package policy

import (
	"slices"
	"strings"
	"unicode/utf8"
)

// MayDeny reports whether a Deny can apply to an attempt that is only partly known. With tree, the attempt is on all
// resources that begin with its own. A key for which open reports true can have any value, or none.
func (p *Policy) MayDeny(a *Attempt, tree bool, open func(key string) bool) bool {
	d := decision{Attempt: a, action: strings.ToLower(a.Action), budget: maxPasses * exactBytes}
	// fails reports whether a condition certainly does not hold. A key that requests for this action never have is
	// absent, even if it is open.
	fails := func(c condition) bool {
		if c.actions != nil && !slices.ContainsFunc(c.actions, func(p pattern) bool { return p.matches(d.action) }) {
			return !c.ifAbsent
		}
		return !open(c.key) && c.holds(&d) == no
	}
	for i := range p.statements {
		// Each empty case is a reason why the statement cannot apply.
		switch s := &p.statements[i]; {
		case s.effect != Deny || d.matchAny(s.actions, d.action) == no:
		case !slices.Contains(s.principals, everybody) && !slices.Contains(s.principals, a.Principal):
		case tree && !slices.ContainsFunc(s.resources, func(r pattern) bool { return r.canBegin(a.Resource) }):
		case !tree && d.matchAny(s.resources, a.Resource) == no:
		case !slices.ContainsFunc(s.conditions, fails):
			return true
		}
	}
	return false
}

// MustAllow reports whether one Allow covers every case of an attempt that is only partly known.
// Its arguments are those of MayDeny.
func (p *Policy) MustAllow(a *Attempt, tree bool, open func(key string) bool) bool {
	d := decision{Attempt: a, action: strings.ToLower(a.Action), budget: maxPasses * exactBytes}
	// A pattern that ends with * and matches a prefix also matches everything that begins with it.
	covers := func(r pattern) bool { return (!tree || strings.HasSuffix(r.text, "*")) && r.matches(a.Resource) }
	mayFail := func(c condition) bool { return open(c.key) || c.holds(&d) != yes }
	return slices.ContainsFunc(p.statements, func(s statement) bool {
		return s.effect == Allow && d.matchAny(s.actions, d.action) == yes &&
			(slices.Contains(s.principals, everybody) || slices.Contains(s.principals, a.Principal)) &&
			slices.ContainsFunc(s.resources, covers) && !slices.ContainsFunc(s.conditions, mayFail)
	})
}

// MayAllowEverybody reports whether an Allow for everybody can apply to an action on any resource with a prefix, under
// any conditions. It ignores Deny statements.
func (p *Policy) MayAllowEverybody(action, prefix string) bool {
	d := decision{action: strings.ToLower(action), budget: maxPasses * exactBytes}
	return slices.ContainsFunc(p.statements, func(s statement) bool {
		return s.effect == Allow && slices.Contains(s.principals, everybody) && d.matchAny(s.actions, d.action) != no &&
			slices.ContainsFunc(s.resources, func(r pattern) bool { return r.canBegin(prefix) })
	})
}

// canBegin reports whether the pattern matches any text that begins with prefix.
func (p *pattern) canBegin(prefix string) bool {
	for _, want := range p.text {
		if prefix == "" || want == '*' {
			return true
		}
		got, size := utf8.DecodeRuneInString(prefix)
		if want != '?' && want != got {
			return false
		}
		prefix = prefix[size:]
	}
	return prefix == ""
}

// DenyAll returns a policy that can stand for one that cannot be read.
func DenyAll() *Policy {
	all := []pattern{compile("*")}
	return &Policy{statements: []statement{
		{effect: Deny, principals: []string{everybody}, actions: all, resources: all},
	}}
}
