package tiercel

import (
	"context"
	"net/http"

	"tiercel/httpapi/api"
)

// Maintenance returns the hosts in maintenance, and whether each can be stopped now.
func (c *Client) Maintenance(ctx context.Context) (api.MaintenanceList, error) {
	return get[api.MaintenanceList](ctx, c, "maintenance", "/cluster/maintenance", nil)
}

// StartMaintenance starts the maintenance of a host, or replaces its period. It returns conflict if the host has
// blockers. It does not wait until the host is safe to stop; poll Maintenance for that.
func (c *Client) StartMaintenance(ctx context.Context, host string, r api.MaintenanceRequest) (api.Maintenance, error) {
	o := hostOrder(http.MethodPost, host, "maintenance")
	o.body = r
	return doJSON[api.Maintenance](ctx, c, o)
}

// EndMaintenance ends the maintenance of a host, if it has one.
func (c *Client) EndMaintenance(ctx context.Context, host string) (api.Maintenance, error) {
	return doJSON[api.Maintenance](ctx, c, hostOrder(http.MethodDelete, host, "maintenance"))
}

// DrainHost starts to empty all workers of a host.
func (c *Client) DrainHost(ctx context.Context, host string) (api.HostDrain, error) {
	return doJSON[api.HostDrain](ctx, c, hostOrder(http.MethodPost, host, "drain"))
}

// PlanHostDrain returns what DrainHost would move.
func (c *Client) PlanHostDrain(ctx context.Context, host string) (api.Plan, error) {
	o := hostOrder(http.MethodPost, host, "drain")
	o.query = given("dry_run", "true")
	return doJSON[api.Plan](ctx, c, o)
}

// CancelHostDrain lets all workers of a host take new content again.
func (c *Client) CancelHostDrain(ctx context.Context, host string) (api.HostDrain, error) {
	return doJSON[api.HostDrain](ctx, c, hostOrder(http.MethodDelete, host, "drain"))
}

func hostOrder(method, host, action string) order {
	return order{op: action + " " + host, method: method, path: below("/cluster/hosts", host, action)}
}
