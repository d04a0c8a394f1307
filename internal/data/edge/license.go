package edge

import (
	"context"
	"sync/atomic"
	"time"

	"tiercel/cluster/license"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// licensed caches the cluster's licence for checkTier. If it allows a tier that the present licence does not, the log
// refuses the write. If it denies a tier, the present licence is read before the write is refused.
type licensed = atomic.Pointer[messages.LicenseRow]

// licenseTimeout limits the wait for the licence before a write. Without an answer the write continues, and the log
// checks it.
const licenseTimeout = 2 * time.Second

// checkTier returns an error if a tier is requested by name and not licensed, so that its body need not be read.
func (c *Client) checkTier(ctx context.Context, t model.Tier) error {
	// An unset tier is not valid. Such a write takes the tier of its path, and is not checked here.
	if !t.Valid() || license.Of(c.licensed.Load()).DenyTier(t) == nil {
		return nil
	}
	return c.checkTierNow(ctx, t)
}

// checkTierNow is checkTier without the cache.
func (c *Client) checkTierNow(ctx context.Context, t model.Tier) error {
	if !t.Valid() {
		return nil
	}
	ctx, cancel := c.cfg.Env.Timeout(ctx, licenseTimeout)
	defer cancel()
	now, err := c.Cluster(ctx)
	// Without the present licence the write is let through, because the log checks the licence again.
	if err != nil || now.Unchecked || now.Cluster == nil {
		return nil
	}
	c.licensed.Store(now.Cluster.License)
	return license.Of(now.Cluster.License).DenyTier(t).Err("put")
}

// recentCluster is the cluster's row as recentRow has last read it.
type recentCluster struct {
	row *messages.ClusterRow
	at  time.Time
}

// recentRow returns a row of the cluster that is at most a second old, unless none can be read.
func (c *Client) recentRow(ctx context.Context) (*messages.ClusterRow, error) {
	recent := c.recent.Load()
	if now := c.cfg.Env.Now(); recent == nil || now.Sub(recent.at) >= time.Second {
		switch status, err := c.Cluster(ctx); {
		case err == nil:
			recent = &recentCluster{status.Cluster, now}
			c.recent.Store(recent)
		case recent == nil:
			return nil, err
		}
	}
	return recent.row, nil
}

// PlaceClass returns the Tier and Placed of a model.PutRequest that names the S3 storage class of a tier. A tier in
// asked needs a licence, and one in placed does not. The log does not check the result, so a recent row is enough.
func (c *Client) PlaceClass(ctx context.Context, path string, class model.Tier) (asked, placed model.Tier, err error) {
	row, err := c.recentRow(ctx)
	if err != nil {
		return 0, 0, err
	}
	asked, placed = license.PlaceClass(row, path, class)
	return asked, placed, nil
}

// License returns what the cluster's licence allows.
func (c *Client) License(ctx context.Context) (*messages.LicenseInfo, error) {
	r, err := c.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	if r.License == nil {
		return nil, model.Errorf(model.CodeUnavailable, "read the licence",
			"this node does not know its cluster yet; try again")
	}
	return r.License, nil
}

// InstallLicense installs a signed licence and returns the licence that is in force afterwards. With ifNewer it
// installs only one that was issued after the present one, and reports in kept that the present one stays.
func (c *Client) InstallLicense(
	ctx context.Context, text string, ifNewer bool,
) (info *messages.LicenseInfo, kept bool, err error) {
	r, err := c.Ask(ctx, &messages.InstallLicense{Text: text, IfNewer: ifNewer})
	if err != nil {
		return nil, false, err
	}
	info, err = c.License(ctx)
	return info, r.(*messages.InstallLicenseReply).Kept, err
}

// describeLicense returns nil if the cluster's row is not known.
func (c *Client) describeLicense(r *messages.ClusterStatusReply) *messages.LicenseInfo {
	if r.GetCluster() == nil {
		return nil
	}
	return license.DescribeIn(r.Cluster, r.WorkerNodes, r.Workers, c.cfg.Env.Now())
}
