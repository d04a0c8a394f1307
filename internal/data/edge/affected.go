package edge

import (
	"context"

	"tiercel/cluster/affected"
	"tiercel/cluster/model"
	"tiercel/cluster/whatif"
	"tiercel/messages"
)

// Limits of one Affected call. The next call continues from Next.
const (
	affectedRows  = 2048
	affectedPages = 16
)

// Affected returns some of the files with content that no worker can give. It can be limited to one state (else
// CONTENT_STATE_UNSPECIFIED) and to one tenant (else ""). It reads a bounded number of rows, so there may be more files
// even if it returns none: then Next is set.
func (c *Client) Affected(
	ctx context.Context, tenant string, state messages.ContentState, after string, limit uint32,
) (*messages.FindAffectedReply, error) {
	if limit == 0 || limit > model.MaxListLimit {
		limit = model.MaxListLimit
	}
	g := affected.Gathering{Limit: int(limit), State: state}
	unchecked := false
	for pages, more := 0, true; more; {
		r, err := consult[*messages.FindAffectedReply](ctx, c, "list affected files",
			&messages.FindAffected{
				Header: &messages.Header{}, Tenant: tenant, After: after, Rows: affectedRows, Limit: limit,
			})
		if err != nil {
			return nil, err
		}
		unchecked = unchecked || r.Unchecked
		pages++
		after = r.Next
		room := false
		// A page that ends inside a file must be continued, even beyond affectedPages: a later extent of that file may
		// be in a worse state.
		more, room = g.Add(affected.Page{Files: r.Files, Next: r.Next, Within: r.Within})
		more = more || (room && pages < affectedPages)
	}
	return &messages.FindAffectedReply{Files: g.Files, Next: g.Next, Unchecked: unchecked}, nil
}

// WhatIf returns what would happen if parts of the cluster were lost now. lose is as in whatif.Parse, and an unknown
// name is invalid_argument. It reads a bounded number of rows; the reply is Partial if that was too few.
func (c *Client) WhatIf(ctx context.Context, lose []string) (*messages.WhatIfReply, error) {
	r, err := consult[*messages.WhatIfReply](ctx, c, "what-if", messages.WithHeader(&messages.WhatIf{Lose: lose}))
	if err != nil {
		return nil, err
	}
	var files whatif.Files
	after := ""
	// The reply names the volumes that the loss would affect. Their files are found with separate queries, for all
	// tenants.
	more := len(r.Volumes) > 0
	for pages := 0; more && pages < whatif.MaxPages; pages++ {
		page, err := messages.Ask(ctx, c, "", &messages.HeldFilesQuery{Volumes: r.Volumes, After: after})
		if err != nil {
			return nil, err
		}
		files.Add(page.GetFiles())
		after = page.GetNext()
		more = page.GetNext() != ""
	}
	return files.Complete(r, more), nil
}
