package credentials

import (
	"fmt"
	"slices"

	"tiercel/httpapi/api"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

// Resume answers POST /access/resume, which makes suspended credentials and issuers valid again. A request that has
// failed part way can be repeated.
func Resume(c *request.Call) error {
	f := c.ReadObject("all", "kind", "name", "tenant", "cluster")
	s := bodyScope(c, f)
	kind := f.Text("kind")
	name := f.Text("name")
	kinds := []Kind{Tokens, Keys, Kind(messages.AccessKind_ACCESS_ISSUER), Kind(messages.AccessKind_ACCESS_JOIN_TOKEN)}
	f.Require(f.Flag("all") != (name != ""), `give either "all", or "kind" and "name"`)
	if kind != "" || name != "" {
		kinds = slices.DeleteFunc(kinds, func(k Kind) bool { return k.String() != kind })
		f.Require(len(kinds) == 1, "the kind must be token, key, issuer or join_token")
	}
	if f.Err != nil {
		return f.Err
	}
	v, err := openForChange(c, s)
	if err != nil {
		return err
	}
	if name != "" {
		// find rejects a name that is unknown or ambiguous. The loop below would resume none or all of them.
		row, err := v.find(kinds[0], name)
		if err != nil {
			return err
		}
		c.AuditTenant = row.Tenant
	}
	var rows []*messages.AccessRow
	for _, k := range kinds {
		for _, i := range v.items(k, name) {
			if i.row.GetSuspended() {
				rows = append(rows, i.row)
			}
		}
	}
	changes, err := v.Resume(rows)
	if err != nil {
		return err
	}
	var done api.Resumed
	for _, change := range changes {
		if err := c.Env.Config.Access.Change(c.Context(), change); err != nil {
			return err
		}
		done.Resumed += int64(len(change.Put))
		c.AuditDetail = fmt.Sprintf("resumed %d of %d", done.Resumed, len(rows))
	}
	return c.AnswerValue(done)
}
