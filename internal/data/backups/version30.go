package backups

import (
	"context"

	"tiercel/cluster/catalog/guard"
	"tiercel/messages"
)

// install logs a step that installs entries, without the public ACLs that their buckets forbid. The catalog drops them
// only from cluster version 31 on, so this protects a cluster whose upgrade is not finalized. Delete this file with the
// support for version 30.
func (s *Service) install(ctx context.Context, step *messages.Restore) (*messages.CommandResult, error) {
	forbids := map[[2]string]bool{}
	dropped := map[int]bool{}
	for i, in := range step.Entries {
		row := in.GetFile().GetAttributes()
		if !row.GetPublic() {
			continue
		}
		name := guard.BucketOf(in.Path)
		id := [2]string{in.Tenant, name}
		if _, known := forbids[id]; !known {
			page, err := messages.Ask(ctx, s.Cluster, in.Tenant, &messages.BucketsQuery{NamePrefix: name, Limit: 1})
			if err != nil {
				return nil, err
			}
			found := page.GetBuckets()
			forbids[id] = len(found) > 0 && found[0].Name == name && guard.ForbidsPublicACLs(found[0].Row)
		}
		row.Public = !forbids[id]
		dropped[i] = forbids[id]
	}
	res, err := s.Cluster.Restore(ctx, step)
	for i, v := range res.GetVerdicts() {
		switch messages.RestoreVerdict(v) {
		case messages.RestoreVerdict_RESTORE_DONE, messages.RestoreVerdict_RESTORE_ADAPTED:
			if dropped[i] {
				guard.Private.Record(res, i)
			}
		}
	}
	return res, err
}
