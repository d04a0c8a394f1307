package recovery

import (
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// readAll returns all pages of a query to the catalog that is given up.
func readAll[P messages.Page](k *fileSaver, tenant string, q messages.QueryFor[P]) P {
	// Only the parts of an unknown upload would be an error.
	all, _ := messages.AskAll(context.Background(), messages.QueryFunc(k.cat.Query), tenant, q)
	return all
}

// buckets keeps the buckets of a tenant.
func (k *fileSaver) buckets(tenant string) {
	for _, b := range readAll(k, tenant, &messages.BucketsQuery{}).Buckets {
		// The first pass keeps all buckets, by which removeBuckets finds the deleted ones. The second adds only
		// changes.
		if !k.unsure || b.Row.Version > k.part.Committed {
			k.part.Buckets = append(k.part.Buckets, b)
		}
	}
}

// storeBuckets replays the creations and changes of buckets. It must precede all deletions of the replay. A deletion
// raises Gap.RemovedAt, the index of the cluster's last deletion. A later attempt could then not rule out that a client
// has deleted a missing bucket, and would not create it.
func (r *redoRun) storeBuckets(ctx context.Context) error {
	for _, kept := range r.part.Buckets {
		// The cluster has had this version, so any difference is a later change by a client.
		if kept.Row.Version < min(r.gap.Common, r.gap.From) {
			continue
		}
		found, err := messages.Ask(ctx, r.cluster, kept.Tenant, &messages.BucketsQuery{NamePrefix: kept.Name, Limit: 1})
		if err != nil {
			return err
		}
		now := found.Bucket(kept.Name)
		row := proto.CloneOf(kept.Row)
		// With the cluster's version, the comparison sees only the settings. It is also the condition of the write, in
		// which 0 means that the bucket must not exist.
		row.Version = now.GetVersion()
		switch {
		case proto.Equal(row, now):
			continue
		// A missing bucket is created if no client can have deleted it. An existing one is changed if it is untouched
		// since the logs diverged, and the kept change is known to be committed. The operator is told of all others.
		case now == nil && r.gap.RemovedAt < r.gap.From,
			now != nil && now.Version < r.gap.Common && kept.Row.Version <= r.part.Committed:
			err := r.cluster.ChangeBucket(ctx,
				&messages.ChangeBucket{Tenant: kept.Tenant, Name: kept.Name, Row: row, IfVersion: &row.Version})
			if err == nil {
				continue
			}
			// A bucket that exceeds the quota is noted below, and does not hold up the rest of the replay.
			if model.CodeOf(err) != model.CodeQuotaExceeded {
				return err
			}
		}
		r.bucketNotes = append(r.bucketNotes, fmt.Sprintf(
			"the bucket %s of tenant %s was created or changed, which is not replayed; it had these settings: %v",
			kept.Name, kept.Tenant, kept.Row))
	}
	return nil
}

// removeBuckets replays the deletions of a tenant's buckets.
func (r *redoRun) removeBuckets(ctx context.Context, tenant string) error {
	had := map[string]bool{}
	for _, b := range r.part.Buckets {
		if b.Tenant == tenant {
			had[b.Name] = true
		}
	}
	found, err := messages.AskAll(ctx, r.cluster, tenant, &messages.BucketsQuery{})
	for _, b := range found.GetBuckets() {
		// A bucket that is in both logs, unchanged since, and missing from the kept list was deleted in the lost part.
		if err == nil && !had[b.Name] && b.Row.Version < r.gap.Common {
			// A change without a Row deletes the bucket.
			err = r.cluster.ChangeBucket(ctx,
				&messages.ChangeBucket{Tenant: tenant, Name: b.Name, IfVersion: &b.Row.Version})
		}
	}
	return err
}
