package credentials

import (
	"cmp"
	"slices"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

// ListPrincipals answers GET /principals.
func ListPrincipals(c *request.Call) error {
	shown, next, err := page(c, Principals, func(v *view, i item) api.Principal {
		p := showPrincipal(v.principalOf(i))
		// An implicit principal was created with its first credential, and is deleted with its last one.
		p.Implicit = i.row.GetPrincipal().GetImplicit()
		return p
	})
	if err != nil {
		return err
	}
	return c.AnswerValue(api.PrincipalList{Principals: shown, NextCursor: next})
}

// SetPrincipal answers PUT /principals/{name}.
func SetPrincipal(c *request.Call) error {
	f := readBody(c)
	s := bodyScope(c, f)
	name := pathName(c)
	f.Check(checkName(name))
	p := readRights(f, s.tenant, name)
	f.Require(p != nil, `give "grants" or a "role"`)
	if f.Err != nil {
		return f.Err
	}
	err := commit(c, s, func(v *view) (*messages.ChangeAccess, error) {
		// An admin who forgets the tenant must not believe that they have narrowed an existing principal.
		if found := v.items(Principals, name); len(found) > 0 && v.table.Principal(s.tenant, name) == nil {
			return nil, model.Errorf(model.CodeConflict, op,
				"%s has a principal %q; specify the tenant or the cluster", access.Binding(found[0].tenant), name)
		}
		if err := v.claimName(c, name); err != nil {
			return nil, err
		}
		c.AuditTenant = s.tenant
		return v.SetPrincipal(p)
	})
	if err != nil {
		return err
	}
	return c.AnswerValue(showPrincipal(p))
}

// claimName returns permission_denied if the name of a principal stands for rights that the caller lacks, in the token
// file or in a bucket policy. Otherwise an admin could gain rights by choosing that name. It reserves nothing.
func (v *view) claimName(c *request.Call, name string) error {
	for _, e := range slices.Concat(v.entries(Tokens), v.entries(Keys)) {
		if p := e.Principal(); p.Tenant == v.tenant && p.Name == name {
			if err := v.Covers(&p); err != nil {
				return err
			}
		}
	}
	// A caller who may do everything with all files can gain nothing from a policy.
	if c.Env.Config.Policies == nil || access.Holds(c.Who, model.FileActions) {
		return nil
	}
	policies, err := c.Env.Config.Policies.All(c.Context(), cmp.Or(v.tenant, model.DefaultTenant))
	if err != nil {
		return err
	}
	return v.CoversPolicies(v.tenant, name, policies)
}

func showPrincipal(p *model.Principal) api.Principal {
	shown := api.Principal{Name: p.Name, Role: string(p.Role), Grants: []api.Grant{}}
	if !p.Cluster() {
		shown.Tenant = new(p.Tenant)
	}
	for _, g := range p.Grants {
		shown.Grants = append(shown.Grants, api.Grant{Prefix: g.Prefix, Actions: g.Actions.Names()})
	}
	return shown
}
