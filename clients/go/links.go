package tiercel

import (
	"context"
	"net/http"

	"tiercel/httpapi/api"
)

const linksPath = "/cluster/links"

// Links returns all links of the cluster with other clusters.
func (c *Client) Links(ctx context.Context) (api.LinkList, error) {
	return get[api.LinkList](ctx, c, "links", linksPath, nil)
}

// Link returns one link.
func (c *Client) Link(ctx context.Context, name string) (api.Link, error) {
	return get[api.Link](ctx, c, "link "+name, below(linksPath, name), nil)
}

// AddLink creates a link in this cluster and in the other one. The first copy runs in the background.
func (c *Client) AddLink(ctx context.Context, link api.LinkRequest) (api.Link, error) {
	return doJSON[api.Link](ctx, c, order{
		op: "add link " + link.Name, method: http.MethodPost, path: linksPath, body: link,
	})
}

// PlanLink checks that the other cluster answers, and returns how much of this one AddLink would copy.
func (c *Client) PlanLink(ctx context.Context, link api.LinkRequest) (api.LinkAmount, error) {
	return doJSON[api.LinkAmount](ctx, c, order{
		op: "plan link " + link.Name, method: http.MethodPost, path: linksPath,
		query: given("dry_run", "true"), body: link,
	})
}

// SetLink changes the endpoints, the token name or the bandwidth limit of a link.
func (c *Client) SetLink(ctx context.Context, name string, change api.LinkChange) (api.Link, error) {
	return doJSON[api.Link](ctx, c, order{
		op: "set link " + name, method: http.MethodPut, path: below(linksPath, name), body: change,
	})
}

// ChangeLink tells a link to pause, resume, compare, switch or promote, and returns it. A comparison or a switch that
// takes more than a few seconds continues while Comparing or Switching is set.
func (c *Client) ChangeLink(ctx context.Context, name, action string) (api.Link, error) {
	return doJSON[api.Link](ctx, c, order{
		op: action + " link " + name, method: http.MethodPost, path: below(linksPath, name, action),
	})
}

// RemoveLink ends a link. All files stay.
func (c *Client) RemoveLink(ctx context.Context, name string) (api.LinkRemoval, error) {
	return doJSON[api.LinkRemoval](ctx, c, order{
		op: "remove link " + name, method: http.MethodDelete, path: below(linksPath, name),
	})
}

// LinkFiles returns a page of this cluster's files in the state held, missing or conflict, or in all if state is empty.
// cursor is empty at first.
func (c *Client) LinkFiles(ctx context.Context, name, state, cursor string) (api.LinkFileList, error) {
	query := given("state", state, "cursor", cursor)
	return get[api.LinkFileList](ctx, c, "files of link "+name, below(linksPath, name, "files"), query)
}
