package tiercel

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"time"

	"tiercel/httpapi/api"
)

// Started is the answer to a request that starts a job. Exactly one field is set.
type Started struct {
	Job  *api.Job
	Plan *api.Plan // of a dry run, or of a job that has nothing to do
}

// UnmarshalJSON implements json.Unmarshaler.
func (s *Started) UnmarshalJSON(answer []byte) error {
	var is struct {
		JobID string `json:"job_id"`
	}
	if err := json.Unmarshal(answer, &is); err != nil {
		return err
	}
	if is.JobID != "" {
		return json.Unmarshal(answer, &s.Job)
	}
	return json.Unmarshal(answer, &s.Plan)
}

// Rebalance starts to even out the workers, or with dryRun returns what would move. If a rebalance is active, it
// returns that job. limit is in bytes per second, and 0 sets none. The cluster's limit applies in addition.
func (c *Client) Rebalance(ctx context.Context, dryRun bool, limit int64) (Started, error) {
	return doJSON[Started](ctx, c, order{
		op: "rebalance", method: http.MethodPost, path: "/cluster/rebalance",
		body: api.RebalanceRequest{DryRun: dryRun, Limit: limit},
	})
}

// Scrub starts to check every copy against its digest. If a scrub is active, it returns that job. limit is in bytes per
// second for each disk, and 0 sets none. The cluster's limit applies in addition.
func (c *Client) Scrub(ctx context.Context, limit int64) (Started, error) {
	return doJSON[Started](ctx, c, order{
		op: "scrub", method: http.MethodPost, path: "/cluster/scrub", body: api.JobRequest{Limit: limit},
	})
}

// Rewrite starts the job that applies new keys and encoding rules to existing content. If that job is active, it starts
// over. limit is as for Rebalance. The server activates the new keys before it responds, so the call has a longer
// timeout. Unlike Rebalance, Scrub and Drain, it is also retried after a lost response, which can restart the job.
func (c *Client) Rewrite(ctx context.Context, limit int64) (api.Job, error) {
	return doJSON[api.Job](ctx, c, order{
		op: "rewrite", method: http.MethodPost, path: "/cluster/rewrite", body: api.JobRequest{Limit: limit},
		repeatable: true, longer: time.Minute,
	})
}

// RotateSealingKey replaces the key that encrypts the cluster's secrets. All STS sessions end. The server encrypts
// every stored secret again before it responds, so the call has a longer timeout.
func (c *Client) RotateSealingKey(ctx context.Context) (api.SealingRotation, error) {
	return doJSON[api.SealingRotation](ctx, c, order{
		op: "rotate the sealing key", method: http.MethodPost, path: "/cluster/sealing-key", longer: 5 * time.Minute,
	})
}

// Drain starts to empty a worker, or with dryRun returns what would move. If a drain of that worker is active, it
// returns that job. In place of a worker, Drain and CancelDrain take a disk, by its id or as WORKER:PATH.
func (c *Client) Drain(ctx context.Context, worker string, dryRun bool) (Started, error) {
	o := order{op: "drain " + worker, method: http.MethodPost, path: below("/cluster/workers", worker, "drain")}
	if dryRun {
		o.query = url.Values{"dry_run": {"true"}}
	}
	return doJSON[Started](ctx, c, o)
}

// CancelDrain lets a worker take new content again. It returns the job that it has cancelled, or nil if the drain had
// no active job.
func (c *Client) CancelDrain(ctx context.Context, worker string) (*api.Job, error) {
	return doJSON[*api.Job](ctx, c, order{
		op: "drain " + worker, method: http.MethodDelete, path: below("/cluster/workers", worker, "drain"),
	})
}

// Jobs returns the jobs of a kind and in a state, the newest first. An empty kind or state matches all.
func (c *Client) Jobs(ctx context.Context, kind, state string) (api.JobList, error) {
	return get[api.JobList](ctx, c, "jobs", "/cluster/jobs", given("kind", kind, "state", state))
}

// Job returns one job.
func (c *Client) Job(ctx context.Context, id string) (api.Job, error) {
	return get[api.Job](ctx, c, "job "+id, below("/cluster/jobs", id), nil)
}

// ChangeJob tells a job to pause, resume or cancel, and returns it.
func (c *Client) ChangeJob(ctx context.Context, id, action string) (api.Job, error) {
	return doJSON[api.Job](ctx, c, order{
		op: action + " job " + id, method: http.MethodPost, path: below("/cluster/jobs", id, action),
	})
}
