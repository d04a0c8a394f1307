package tiercel

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

// Status returns the state of the cluster. It answers while parts of the cluster are down.
func (c *Client) Status(ctx context.Context) (api.ClusterStatus, error) {
	return get[api.ClusterStatus](ctx, c, "status", "/cluster/status", nil)
}

// Actors returns the running actors of all reachable nodes.
func (c *Client) Actors(ctx context.Context) (api.Actors, error) {
	return get[api.Actors](ctx, c, "actors", "/cluster/actors", nil)
}

// History returns the main figures of the cluster over the last "hour" or "day".
func (c *Client) History(ctx context.Context, span string) (api.History, error) {
	return get[api.History](ctx, c, "history", "/cluster/history", given("range", span))
}

// WhoAmI returns the principal, grants and expiry of the client's token.
func (c *Client) WhoAmI(ctx context.Context) (api.Identity, error) {
	return get[api.Identity](ctx, c, "whoami", "/whoami", nil)
}

// Can is WhoAmI with a Decision on actions, which are separated by commas. A path that ends with a slash stands for all
// files below it.
func (c *Client) Can(ctx context.Context, actions, path string) (api.Identity, error) {
	return get[api.Identity](ctx, c, "whoami", "/whoami", url.Values{"can": {actions}, "path": {path}})
}

// Workers returns all workers of the cluster, without their volumes.
func (c *Client) Workers(ctx context.Context) (api.WorkerList, error) {
	return get[api.WorkerList](ctx, c, "workers", "/cluster/workers", nil)
}

// Worker returns one worker with its volumes and recent changes of state.
func (c *Client) Worker(ctx context.Context, id string) (api.Worker, error) {
	return get[api.Worker](ctx, c, "workers", below("/cluster/workers", id), nil)
}

// RemoveWorker permanently removes a worker from the cluster. It fails with conflict if the worker holds the only
// copy of any data, unless force is set, in which case that data is lost. It also fails with conflict if too few
// working voters would remain.
func (c *Client) RemoveWorker(ctx context.Context, id string, force bool) error {
	return c.removeFrom(ctx, "/cluster/workers", id, force, url.Values{})
}

// RemoveNeededVoter is RemoveWorker even if too few working voters remain. The cluster may then have no master.
func (c *Client) RemoveNeededVoter(ctx context.Context, id string, force bool) error {
	return c.removeFrom(ctx, "/cluster/workers", id, force, url.Values{"risk_quorum": {"true"}})
}

func (c *Client) removeFrom(ctx context.Context, collection, id string, force bool, query url.Values) error {
	if force {
		query.Set("force", "true")
	}
	return c.do(ctx, order{op: "remove " + id, method: http.MethodDelete, path: below(collection, id), query: query})
}

// AddDisk makes a running worker use a directory of its host as a disk, now and after restarts.
func (c *Client) AddDisk(ctx context.Context, worker string, disk api.DiskRequest) (api.AddedDisk, error) {
	return doJSON[api.AddedDisk](ctx, c, order{
		op: "add a disk", method: http.MethodPost, path: below("/cluster/workers", worker, "disks"), body: disk,
	})
}

// RemoveDisk is RemoveWorker for one disk, which is given by its id or as WORKER:PATH. Without force, a disk that
// works must be drained first; otherwise the conflict has the reason "not_drained".
func (c *Client) RemoveDisk(ctx context.Context, disk string, force bool) error {
	return c.removeFrom(ctx, "/cluster/disks", disk, force, url.Values{})
}

// Master returns the master and the candidates to follow it.
func (c *Client) Master(ctx context.Context) (api.Master, error) {
	return get[api.Master](ctx, c, "master", "/cluster/master", nil)
}

// Promote requests a leadership transfer to a worker. The transfer completes shortly after the call returns.
func (c *Client) Promote(ctx context.Context, worker string) (api.Promotion, error) {
	return doJSON[api.Promotion](ctx, c, order{
		op: "promote " + worker, method: http.MethodPost, path: "/cluster/master/promote",
		body: api.PromoteRequest{WorkerID: worker},
	})
}

// Init bootstraps a cluster from the waiting nodes, unless one already exists. It is safe to retry after any error.
func (c *Client) Init(ctx context.Context) (api.InitResult, error) {
	return doJSON[api.InitResult](ctx, c, order{
		op: "init", method: http.MethodPost, path: "/cluster/init", repeatable: true,
	})
}

// FinalizeUpgrade raises the cluster version to that of the nodes' program, which rules out a downgrade. It returns
// conflict if a node still has an older program. It is safe to retry after any error.
func (c *Client) FinalizeUpgrade(ctx context.Context) (api.FinalizedUpgrade, error) {
	return doJSON[api.FinalizedUpgrade](ctx, c, order{
		op: "finalize the upgrade", method: http.MethodPost, path: "/cluster/upgrade/finalize", repeatable: true,
	})
}

// ReleaseBrake releases the storm brake, so that repair proceeds even though many workers are unreachable.
func (c *Client) ReleaseBrake(ctx context.Context) error {
	return c.do(ctx, order{
		op: "release the storm brake", method: http.MethodPost, path: "/cluster/storm-brake/release",
	})
}

// Replication returns the missing copies and the lag of each tier.
func (c *Client) Replication(ctx context.Context) (api.Replication, error) {
	return get[api.Replication](ctx, c, "replication", "/cluster/replication", nil)
}

// WhatIf returns the effect of losing parts of the cluster, each named like "rack:a". The kinds are dc, rack, host and
// disk. An unknown name is invalid_argument.
func (c *Client) WhatIf(ctx context.Context, lose ...string) (api.WhatIf, error) {
	return get[api.WhatIf](ctx, c, "what-if", "/cluster/what-if", url.Values{"lose": lose})
}

// Affected returns a page of the files that cannot be read. tenant and state filter them unless empty. cursor is empty
// for the first page.
func (c *Client) Affected(ctx context.Context, tenant, state, cursor string) (api.AffectedFileList, error) {
	return get[api.AffectedFileList](ctx, c, "replication files", "/cluster/replication/files",
		given("tenant", tenant, "state", state, "cursor", cursor))
}

// Explain returns where a file of size bytes would go and why, and where it is. The tier is
// that of the path if tier is empty, and distances are those from the worker from, or from
// the master if that is empty.
func (c *Client) Explain(ctx context.Context, path string, size int64, tier, from string) (api.Explanation, error) {
	query := given("path", path, "tier", tier, "from", from)
	if size > 0 {
		query.Set("size", strconv.FormatInt(size, 10))
	}
	return get[api.Explanation](ctx, c, "explain "+path, "/cluster/placement/explain", query)
}

// Config returns the configuration of the cluster.
func (c *Client) Config(ctx context.Context) (api.Config, error) {
	return get[api.Config](ctx, c, "config", "/cluster/config", nil)
}

// SetConfig changes the configuration and returns it. It is refused with precondition_failed
// if the configuration is not at that version any more.
func (c *Client) SetConfig(ctx context.Context, version uint64, change api.ConfigChange) (api.Config, error) {
	return doJSON[api.Config](ctx, c, order{
		op: "config", method: http.MethodPut, path: "/cluster/config", body: change,
		header: http.Header{"If-Match": {strconv.FormatUint(version, 10)}},
	})
}

// License returns the licence in force and what it allows.
func (c *Client) License(ctx context.Context) (api.License, error) {
	return get[api.License](ctx, c, "license", "/license", nil)
}

// InstallLicense installs a signed licence and returns what is in force then.
func (c *Client) InstallLicense(ctx context.Context, text []byte) (api.License, error) {
	return doJSON[api.License](ctx, c, order{
		op: "license install", method: http.MethodPut, path: "/license", text: text,
	})
}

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

// MaxEvents is how many events one call can return.
const MaxEvents = 1000

// Events returns the newest events of the cluster, oldest first.
func (c *Client) Events(ctx context.Context, limit int) (api.EventList, error) {
	return get[api.EventList](ctx, c, "events", "/cluster/events", given("limit", strconv.Itoa(limit)))
}

// EventsAfter returns the events that follow the one with an id; with 0 the oldest that the cluster keeps.
func (c *Client) EventsAfter(ctx context.Context, after uint64, limit int) (api.EventList, error) {
	query := given("after", strconv.FormatUint(after, 10), "limit", strconv.Itoa(limit))
	return get[api.EventList](ctx, c, "events", "/cluster/events", query)
}

// followEvery is the pause after a poll that brought no event.
const followEvery = 500 * time.Millisecond

// FollowEvents calls each for every event after an id, once and in order, until ctx ends or each returns an error. It
// waits while nodes are down or there is no master. Ids have a gap only if the cluster no longer keeps those events.
//
// It returns conflict if the cluster has fewer events than after, as when it was restored from a backup.
func (c *Client) FollowEvents(ctx context.Context, after uint64, each func(api.Event) error) error {
	for ctx.Err() == nil {
		page, err := c.EventsAfter(ctx, after, MaxEvents)
		switch {
		case err != nil && ctx.Err() == nil && !worthWaiting(err):
			return err
		// A node without a master may merely be behind, so its newest id proves nothing.
		case err == nil && !page.Unchecked && page.NewestID < after:
			return model.Errorf(model.CodeConflict, "events",
				"the newest event is %d, so none follows %d; was the cluster restored or replaced?",
				page.NewestID, after)
		}
		for _, e := range page.Events {
			if err := each(e); err != nil {
				return err
			}
			after = e.ID
		}
		if len(page.Events) == 0 {
			sleep(ctx, followEvery)
		}
	}
	return ctx.Err()
}

// worthWaiting reports whether the same request may succeed later, or on another server.
func worthWaiting(err error) bool {
	var f *failure
	return errors.As(err, &f) && (f.retryable || f.failover)
}

// CreateJoinToken creates a token with which nodes join a secure cluster. Its secret cannot be read again.
func (c *Client) CreateJoinToken(ctx context.Context, r api.JoinTokenRequest) (api.JoinToken, error) {
	return doJSON[api.JoinToken](ctx, c, order{
		op: "create join token", method: http.MethodPost, path: "/cluster/join-tokens", body: r,
	})
}

// JoinTokens returns all join tokens.
func (c *Client) JoinTokens(ctx context.Context) (api.JoinTokenList, error) {
	return get[api.JoinTokenList](ctx, c, "list join tokens", "/cluster/join-tokens", nil)
}

// RevokeJoinToken revokes a join token. Nodes that have used it stay.
func (c *Client) RevokeJoinToken(ctx context.Context, name string) error {
	return c.do(ctx,
		order{op: "revoke join token", method: http.MethodDelete, path: below("/cluster/join-tokens", name)})
}

// Authorities returns the certificate authorities of a secure cluster, and the certificates of its nodes.
func (c *Client) Authorities(ctx context.Context) (api.Authorities, error) {
	return get[api.Authorities](ctx, c, "show authorities", "/cluster/authorities", nil)
}

// RotateAuthority creates an authority, which signs from now on. With force it does not need the old key.
func (c *Client) RotateAuthority(ctx context.Context, force bool) (api.AuthorityChange, error) {
	return c.changeAuthorities(ctx, order{op: "rotate the CA", method: http.MethodPost}, force)
}

// WithdrawAuthorities deletes all authorities but the signer. Without force it returns conflict if a node needs one.
func (c *Client) WithdrawAuthorities(ctx context.Context, force bool) (api.AuthorityChange, error) {
	return c.changeAuthorities(ctx, order{op: "withdraw CAs", method: http.MethodDelete, repeatable: true}, force)
}

func (c *Client) changeAuthorities(ctx context.Context, o order, force bool) (api.AuthorityChange, error) {
	o.path = "/cluster/authorities"
	// Before it responds to a withdrawal, the server waits for the nodes to renew their certificates.
	o.longer = time.Minute
	if force {
		o.query = url.Values{"force": {"true"}}
	}
	return doJSON[api.AuthorityChange](ctx, c, o)
}

// Ready returns nil if the server in use accepts writes and has caught up since its start. Otherwise it returns
// unavailable, with what the node waits for. It makes one attempt, and sends no credentials.
func (c *Client) Ready(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	s := c.servers.now()
	for _, path := range []string{"/readyz?writes=true", "/startedz"} {
		// Only a discovered server has an HTTP client in s.http, which checks the identity of the node.
		if err := probe(ctx, cmp.Or(s.http, c.http), s.url.String()+path); err != nil {
			return c.errorf(model.CodeUnavailable, "", "%s: %w", s.url, rootCause(err))
		}
	}
	return nil
}

func probe(ctx context.Context, client *http.Client, address string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return err
	}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusOK {
		return nil
	}
	var body struct{ Error struct{ Message string } }
	_ = json.NewDecoder(io.LimitReader(resp.Body, 4<<10)).Decode(&body) // a proxy may send another format
	return errors.New(cmp.Or(body.Error.Message, resp.Status))
}
