package credentials

import (
	"net/url"
	"regexp"
	"slices"
	"strings"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
)

// nameForm matches names that are safe in a URL, a shell and a bucket policy.
var nameForm = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._@+=-]*$`)

// checkName returns an error unless a new principal or credential may have the name.
func checkName(name string) error {
	if err := access.CheckName(name); err != nil {
		return parse.BadJSON("%w", err)
	}
	if !nameForm.MatchString(name) {
		return parse.BadJSON("the name %q must consist of letters, digits and ._@+=-, and begin with a letter or digit",
			name)
	}
	if strings.HasPrefix(name, model.TokenPrefix) { // the audit log would mask it
		return parse.BadJSON("a name must not begin with %s, as tokens do", model.TokenPrefix)
	}
	return nil
}

// pathName returns the name in the request's path, or "" if it cannot be decoded.
func pathName(c *request.Call) string {
	raw, _ := c.HTTP.UserValue("name").(string)
	name, _ := url.PathUnescape(raw)
	return name
}

// readBody reads a body that has a scope, rights and more fields.
func readBody(c *request.Call, more ...string) *parse.Fields {
	return readFields(c, append(more, "tenant", "cluster", "role", "grants")...)
}

// readFields reads a nested body that may have only the known fields. It keeps any other body out of the audit log,
// because its sender may have put a secret into a misspelled field, or where the route takes none.
func readFields(c *request.Call, known ...string) *parse.Fields {
	f := parse.FieldsOf(c.ReadTree())
	allowOnly(f, known...)
	if f.Err != nil {
		c.OmitAuditBody()
	}
	return f
}

func allowOnly(f *parse.Fields, known ...string) {
	for _, key := range f.Object.Keys() {
		if !slices.Contains(known, key) {
			f.Check(parse.ErrUnknownField(key, known...))
		}
	}
}

// readRights returns a principal with the body's role and grants, or nil if the body has neither field.
func readRights(f *parse.Fields, tenant, name string) *model.Principal {
	if !f.Has("role") && !f.Has("grants") {
		return nil
	}
	p := &model.Principal{Name: name, Tenant: tenant, Role: model.Role(f.Text("role"))}
	list, isList := f.Object["grants"].([]any)
	f.Require(isList || !f.Has("grants"), `the field "grants" must be a list`)
	for _, item := range list {
		object, isObject := item.(parse.Object)
		f.Require(isObject, `a grant must be an object with "prefix" and "actions"`)
		grant := parse.FieldsOf(object, nil)
		allowOnly(grant, "prefix", "actions")
		actions, err := model.ParseActions(grant.Texts("actions")...)
		grant.Check(err)
		grant.Require(actions&model.ClusterActions == 0 || p.Cluster(),
			"a principal must be bound to the cluster for %s", actions&model.ClusterActions)
		p.Grants = append(p.Grants, model.Grant{Prefix: grant.Text("prefix"), Actions: actions})
		f.Check(grant.Err)
	}
	f.Require(p.Role != "" || len(p.Grants) > 0, "give a role or at least one grant")
	f.Require(p.Role == "" || p.Role.Valid(), "the role must be read-only, read-write, admin, metrics or link")
	f.Require(p.Role != model.RoleMetrics || p.Cluster(), "the role metrics must be bound to the cluster")
	f.Check(access.CheckGrants(p.Grants))
	return p
}

// scope is the tenant that a request is about.
type scope struct {
	tenant string // empty: the cluster
	// unnamed is true if the request names no tenant. It then creates rows in tenant, and finds them in all tenants
	// that the caller reaches.
	unnamed bool
}

func readScope(c *request.Call, tenant string, cluster bool) (scope, error) {
	switch {
	case cluster && tenant != "":
		return scope{}, model.Errorf(model.CodeInvalidArgument, op, `give either "tenant" or "cluster", not both`)
	case cluster:
		return scope{}, nil
	case tenant != "":
		return scope{tenant: tenant}, model.CheckTenant(tenant)
	}
	return scope{tenant: c.Tenant(), unnamed: c.Headers.Tenant == nil}, nil
}

func bodyScope(c *request.Call, f *parse.Fields) scope {
	s, err := readScope(c, f.Text("tenant"), f.Flag("cluster"))
	f.Check(err)
	return s
}

func queryScope(c *request.Call) (scope, error) {
	cluster, err := parse.HasFlag(c.Query, "cluster")
	if err != nil {
		return scope{}, err
	}
	return readScope(c, c.Params["tenant"], cluster)
}
