package access

import (
	"cmp"
	"slices"
	"strings"

	"tiercel/cluster/model"
)

// CheckGrants returns invalid_argument unless a principal may have these grants.
func CheckGrants(grants []model.Grant) error {
	const op = "check grants"
	if len(grants) > model.MaxGrants {
		return model.Errorf(model.CodeInvalidArgument, op, "a principal has at most %d grants", model.MaxGrants)
	}
	for _, g := range grants {
		if problem := problemOfGrant(g); problem != "" {
			return model.Errorf(model.CodeInvalidArgument, op, "the grant on %.100q %s", g.Prefix, problem)
		}
	}
	return nil
}

func problemOfGrant(g model.Grant) string {
	switch dir := model.AsDirectory(g.Prefix); {
	case g.Actions == 0 || g.Actions&^model.AllActions != 0:
		return "needs some of the actions " + model.AllActions.String()
	// The root is valid, and is the only prefix on which actions other than those on files can be granted.
	case g.Prefix == "/":
	case model.CheckPath(strings.TrimSuffix(dir, "/")) != nil:
		return `needs a prefix such as "/models/llm/", or "/" for all files`
	case strings.HasSuffix(dir, "*/"):
		return "has a wildcard; a prefix covers everything below it without one"
	case model.InRecordsDir(dir) || model.StagingOf(dir) != "":
		return "is on a reserved path; releases and staging areas have the grants of their directory"
	case g.Actions&^model.FileActions != 0:
		return `needs the prefix "/" for ` + (g.Actions &^ model.FileActions).String()
	}
	return ""
}

// Rights returns the grants that have an effect for a principal, beginning with that of its role.
func Rights(who *model.Principal) []model.Grant {
	all := append([]model.Grant{{Prefix: "/", Actions: who.Role.Actions(who.Cluster())}}, who.Grants...)
	for i := range all {
		// This removes the actions on the cluster from a principal that is bound to a tenant.
		all[i].Actions &= who.Granted(all[i].Prefix)
	}
	return slices.DeleteFunc(all, func(g model.Grant) bool { return g.Actions == 0 })
}

// Includes returns permission_denied unless holder has all grants of other. It does not look at bucket policies.
func Includes(holder, other *model.Principal) error {
	if other.Cluster() && !holder.Cluster() {
		return model.Errorf(model.CodePermissionDenied, opAuthorize,
			"%q is bound to the tenant %q, and has no rights in the whole cluster", holder.Name, holder.Tenant)
	}
	for _, g := range append([]model.Grant{{Prefix: "/"}}, Rights(other)...) { // the first checks only the tenant
		r := &Request{Who: holder, Tenant: other.Tenant, Actions: g.Actions, Path: g.Prefix}
		if d := Decide(r); !d.Allowed {
			return model.Errorf(model.CodePermissionDenied, opAuthorize,
				"nobody can grant more than they have: %s", d.Reason(r))
		}
	}
	return nil
}

// Holds reports whether who is granted actions on all paths. who may be nil.
func Holds(who *model.Principal, actions model.Actions) bool {
	return Decide(&Request{Who: who, Actions: actions, Path: "/"}).Allowed
}

// GrantedWithin returns the file actions that who is granted on a directory or anywhere in it. who may be nil.
func GrantedWithin(who *model.Principal, dir string) model.Actions {
	if who == nil {
		return 0
	}
	set := who.Granted(dir)
	for _, g := range who.Grants {
		if strings.HasPrefix(g.Prefix, dir) {
			set |= g.Actions
		}
	}
	return set & model.FileActions
}

// Readable returns what who is granted to read among the paths that begin with prefix: directories, which end with a
// slash, and single files. They are sorted and disjoint. It is for a prefix that is not readable as a Tree.
func Readable(who *model.Principal, prefix string) (parts []string) {
	var all []string
	for _, g := range who.Grants {
		if g.Actions&model.ActionRead != 0 && strings.HasPrefix(g.Prefix, prefix) {
			// A grant on "/a" covers both the file "/a" and the directory "/a/".
			all = append(all, g.Prefix, model.AsDirectory(g.Prefix))
		}
	}
	slices.Sort(all)
	last := ""
	for _, part := range slices.Compact(all) {
		// Sorted, the paths in a directory follow it. They are left out, because the directory includes them.
		if !strings.HasSuffix(last, "/") || !strings.HasPrefix(part, last) {
			parts = append(parts, part)
			last = part
		}
	}
	return parts
}

// judgedPath returns the path that a grant must cover.
func (r *Request) judgedPath() string {
	path := model.Destination(r.Path)
	if r.Scope != File { // "/a/b" also begins "/a/bc", so it needs "/a/"
		path = path[:strings.LastIndexByte(path, '/')+1]
	}
	return cmp.Or(path, "/")
}

// missing returns the actions of a request that its principal is not granted.
func (r *Request) missing() model.Actions {
	if r.Who == nil {
		return r.Actions
	}
	lacks := r.Actions &^ r.Who.Granted(r.judgedPath())
	// Somewhere is satisfied by any one place below the prefix at which all lacking actions are granted.
	if lacks != 0 && r.Scope == Somewhere {
		prefix := model.Destination(r.Path)
		for _, g := range r.Who.Grants {
			if g.Actions&lacks == 0 || !strings.HasPrefix(g.Prefix, prefix) {
				continue
			}
			// The second half decides. The first is a shortcut that saves Granted's pass over all grants if this one is
			// enough. It omits what Granted may not count: actions other than those on files, and an empty prefix.
			if (lacks&^(g.Actions&model.FileActions) == 0 && g.Prefix != "") || lacks&^r.Who.Granted(g.Prefix) == 0 {
				return 0
			}
		}
	}
	return lacks
}
