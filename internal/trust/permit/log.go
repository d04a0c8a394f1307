package permit

import (
	"strings"

	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/httpapi/api"
)

// Log records access to watched paths. The zero value watches nothing.
type Log struct {
	// Watched returns the actions that audit rules record on a path, or with tree on any path that begins with it.
	Watched func(tenant, path string, tree bool) model.Actions
	// Admit, if not nil, precedes the record of an allowed access. An error rejects the access.
	Admit func(api.AuditRecord) error
	Write func(api.AuditRecord)
}

// Use is an access that has been decided.
type Use struct {
	Tenant, Path string // Path may be the stored path of a file of a release
	Tree         bool   // it concerns all paths that begin with Path
	Actions      model.Actions
	Content      bool // the decision covers the content of the files, and not only their names or attributes
	Allowed      bool
}

// Issue records a use if an audit rule covers it. It returns a permit if the use of content is allowed, and otherwise
// the zero Permit. caller returns the fields of the record that describe the request. After an error, the access must
// not be carried out.
func (l Log) Issue(u Use, caller func() api.AuditRecord) (Permit, error) {
	path := release.UserPath(u.Path) // rules name the paths that users see
	if l.Watched != nil && l.Watched(u.Tenant, path, u.Tree)&u.Actions != 0 {
		a := caller()
		a.Kind = api.AuditData
		a.Outcome = api.AuditAllowed
		a.Access = u.Actions.String()
		a.Subject = strings.Clone(path)
		// A denial is recorded without Admit, and is no error here: the caller has made that decision, and reports it.
		if !u.Allowed {
			a.Outcome = string(model.CodePermissionDenied)
		} else if l.Admit != nil {
			if err := l.Admit(a); err != nil {
				return Permit{}, err
			}
		}
		l.Write(a)
	}
	if !u.opens() {
		return Permit{}, nil
	}
	return Permit{tenant: u.Tenant, path: path, tree: u.Tree}, nil
}

// opens reports whether the use yields a permit: it is allowed, and includes reading content. Only reading needs a
// permit, so an allowed write or deletion gets none.
func (u *Use) opens() bool { return u.Allowed && u.Content && u.Actions&model.ActionRead != 0 }

// Tree is the right to use any file of a directory, for a request that finds its files later, such as by their hash. It
// is safe for concurrent use, and may outlive its request.
type Tree struct {
	log    Log
	within Permit
	caller api.AuditRecord
}

// Defer is Issue for a Tree: it records nothing yet. It returns nil unless the use of content is allowed.
func (l Log) Defer(u Use, caller api.AuditRecord) *Tree {
	if !u.opens() {
		return nil
	}
	return &Tree{log: l, within: Permit{tenant: u.Tenant, path: u.Path, tree: u.Tree}, caller: caller}
}

// File records the read of a file of the directory, and returns its permit. A nil Tree covers no file.
func (t *Tree) File(stored string) (Permit, error) {
	if t == nil {
		// The zero Permit covers nothing, so this is always an error.
		return Permit{}, Permit{}.Check(stored)
	}
	if err := t.within.Check(stored); err != nil {
		return Permit{}, err
	}
	return t.log.Issue(Use{
		Tenant: t.within.tenant, Path: stored, Actions: model.ActionRead, Content: true, Allowed: true,
	}, func() api.AuditRecord { return t.caller })
}
