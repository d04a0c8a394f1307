package credentials

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
	"tiercel/internal/trust/tokens"
	"tiercel/messages"
)

const (
	op = "manage access"

	// attempts limits how often a change is planned while others change the same rows.
	attempts = 3

	maxPageItems = 1000
	maxPageBytes = 512 << 10 // of its grants
	grantBytes   = 64        // in JSON, without the prefix
)

// view is the part of the current table and of this node's token file that a request is about.
type view struct {
	*access.Delegator
	table      *access.Table
	file       *access.Table // may be nil
	tenant     string
	allTenants bool
}

// openView reads the table with a quorum. It fails unless the caller manages the scope.
func openView(c *request.Call, s scope) (*view, error) {
	store := c.Env.Config.Access
	if store == nil {
		return nil, request.NoRoute(c)
	}
	table, err := store.Refresh(c.Context())
	if err != nil {
		return nil, err
	}
	d, err := access.NewDelegator(table, c.Who, time.Now())
	if err != nil {
		return nil, err
	}
	// A request that names no tenant sees all of them, if the caller manages the cluster (the tenant "").
	return &view{d, table, store.File(), s.tenant, s.unnamed && d.Reaches("") == nil}, d.Reaches(s.tenant)
}

func checkAuthenticates(c *request.Call) error {
	if c.Env.Config.Tokens != nil {
		return nil
	}
	return model.Errorf(model.CodeConflict, op,
		"this node has no authentication, so a credential would restrict nobody; start it with --secure or "+
			"--auth-tokens")
}

// openForChange is openView for a request that changes rows.
func openForChange(c *request.Call, s scope) (*view, error) {
	if err := checkAuthenticates(c); err != nil {
		return nil, err
	}
	if !s.unnamed {
		c.AuditTenant = s.tenant
	}
	return openView(c, s)
}

// commit plans a change and makes it. If the table has changed in between, it plans again. A nil change means that
// there is nothing to do.
func commit(c *request.Call, s scope, plan func(*view) (*messages.ChangeAccess, error)) error {
	for attempt := 1; ; attempt++ {
		v, err := openForChange(c, s)
		if err != nil {
			return err
		}
		change, err := plan(v)
		if err != nil || change == nil {
			return err
		}
		err = c.Env.Config.Access.Change(c.Context(), change)
		if err == nil || model.CodeOf(err) != model.CodeConflict || attempt == attempts {
			return err
		}
	}
}

// item is a row of the table, or a credential of the token file.
type item struct {
	tenant, name string
	row          *messages.AccessRow
	entry        *access.Key // if row is nil
}

// position orders items, and is the place of a cursor.
// The suffix separates an entry of the token file from a row of the same name, which sorts before it.
func (i item) position() string {
	if i.row == nil {
		return i.tenant + " " + i.name + " file"
	}
	return i.tenant + " " + i.name
}

// items returns the items of a kind by position. An empty name matches all.
func (v *view) items(k Kind, name string) (found []item) {
	add := func(i item) {
		if (v.allTenants || i.tenant == v.tenant) && (name == "" || i.name == name) {
			found = append(found, i)
		}
	}
	var rows []*messages.AccessRow
	if kind := messages.AccessKind(k); v.allTenants {
		rows = v.table.Rows(kind)
	} else if name == "" {
		rows = v.table.TenantRows(kind, v.tenant)
	} else if row := v.table.Row(kind, v.tenant, name); row != nil {
		rows = append(rows, row)
	}
	for _, row := range rows {
		add(item{tenant: row.Tenant, name: row.Name, row: row})
	}
	for _, e := range v.entries(k) {
		add(item{tenant: e.Tenant, name: e.Name, entry: &e})
	}
	slices.SortStableFunc(found, func(a, b item) int {
		return cmp.Or(cmp.Compare(a.tenant, b.tenant), cmp.Compare(a.name, b.name))
	})
	return found
}

// entries returns the credentials of a kind in the token file, for all tenants.
func (v *view) entries(k Kind) (found []access.Key) {
	if v.file != nil && k == Keys {
		return v.file.Keys()
	}
	if v.file != nil && k == Tokens {
		for _, e := range v.file.Entries() {
			found = append(found, access.Key{Entry: e})
		}
	}
	return found
}

// find returns the only row of a kind and a name.
func (v *view) find(k Kind, name string) (*messages.AccessRow, error) {
	found := v.items(k, name)
	switch {
	// An empty name, as from a path that cannot be decoded, would match all items.
	case name == "" || len(found) == 0:
		return nil, model.Errorf(model.CodeNotFound, op, "there is no %s %q", k,
			request.WithoutSecrets([]byte(parse.Clip(name))))
	case found[0].tenant != found[len(found)-1].tenant:
		return nil, model.Errorf(model.CodeConflict, op,
			"the name %q is ambiguous: %s and %s both have it; specify the tenant or the cluster",
			name, access.Binding(found[0].tenant), access.Binding(found[len(found)-1].tenant))
	// A row sorts before an entry of the token file, so only the file has this name.
	case found[0].row == nil:
		return nil, model.Errorf(model.CodeConflict, op,
			"nothing was changed: the %s %q is in this node's token file; revoke it with '%s revoke %[2]s "+
				"--file FILE', and give the file to every node", k, name, tokens.Command(k.String()))
	}
	return found[0].row, nil
}

// page returns the requested page of a listing, and the cursor of the next one.
func page[T any](c *request.Call, k Kind, show func(*view, item) T) (shown []T, next string, err error) {
	s, scopeErr := queryScope(c)
	limit, limitErr := c.Limit(maxPageItems, maxPageItems)
	after := ""
	if cursor := c.Params["cursor"]; cursor != "" {
		after, err = parse.DecodeCursor(cursor, s.tenant, k.String(), "")
	}
	if err := cmp.Or(scopeErr, limitErr, err); err != nil {
		return nil, "", err
	}
	v, err := openView(c, s)
	if err != nil {
		return nil, "", err
	}
	items := v.items(k, c.Params["name"])
	// The NUL makes the search find the first position after the cursor.
	first, _ := slices.BinarySearchFunc(items, after+"\x00", func(i item, place string) int {
		return strings.Compare(i.position(), place)
	})
	shown = []T{}
	size := 0
	for _, i := range items[first:] {
		if len(shown) == int(limit) || size > maxPageBytes {
			return shown, parse.EncodeCursor(s.tenant, k.String(), "", after), nil
		}
		shown = append(shown, show(v, i))
		after = i.position()
		for _, g := range v.principalOf(i).Grants {
			size += len(g.Prefix) + grantBytes
		}
	}
	return shown, "", nil
}

// principalOf returns the principal that an item is, or belongs to.
func (v *view) principalOf(i item) *model.Principal {
	if i.row == nil {
		return new(i.entry.Principal())
	}
	name := cmp.Or(access.OwnerName(i.row), i.name)
	return cmp.Or(v.table.Principal(i.tenant, name), &model.Principal{Name: name, Tenant: i.tenant})
}
