package httpapi

import (
	"context"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// Ask answers the requests of operators as the master of the fake would.
func (g *fakeGateway) Ask(ctx context.Context, request messages.Headed) (messages.Answer, error) {
	switch m := request.(type) {
	case *messages.ListWorkers:
		return answered(g.Workers(ctx, m.Node))
	case *messages.DescribeMaster:
		return answered(g.Master(ctx))
	case *messages.PromoteWorker:
		return answered(g.Promote(ctx, m.Node))
	case *messages.RemoveNode:
		return &messages.RemoveNodeReply{}, g.RemoveNode(ctx, m.Node, m.Forced)
	case *messages.ReleaseBrake:
		return &messages.ReleaseBrakeReply{}, g.ReleaseBrake(ctx)
	case *messages.FinalizeUpgrade:
		return &messages.FinalizeUpgradeReply{Version: 31, Raised: true}, g.note("finalize")
	case *messages.StartRebalance:
		return answered(g.StartRebalance(ctx, m.BytesPerSecond, m.DryRun))
	case *messages.DrainWorker:
		if m.Cancel {
			return answered(g.CancelDrain(ctx, m.Node))
		}
		return answered(g.Drain(ctx, m.Node, m.DryRun))
	case *messages.ChangeMaintenance:
		host := &messages.HostMaintenance{Name: m.Host, UntilUnixMs: m.DurationMs, Pending: []string{"the master"}}
		return &messages.MaintenanceReply{Hosts: []*messages.HostMaintenance{host}}, g.note("maintenance")
	case *messages.ListMaintenance:
		return &messages.MaintenanceReply{}, g.note("list maintenance")
	case *messages.StartScrub:
		return answered(g.StartScrub(ctx, m.BytesPerSecond))
	case *messages.ListJobs:
		return answered(g.Jobs(ctx, m.Id, m.Kind))
	case *messages.ChangeJob:
		return answered(g.ChangeJob(ctx, m.Id, m.To))
	case *messages.DescribeReplication:
		return answered(g.Replication(ctx))
	case *messages.ExplainPlacement:
		return answered(g.ExplainPlacement(ctx, model.Tier(m.Tier), m.Bytes, m.From))
	case *messages.ChangeTier:
		return answered(g.ChangeTier(ctx, &messages.SetTier{
			Tier: m.Tier, CopiesAsked: m.CopiesAsked, DiskAsked: m.DiskAsked, IfRow: m.IfRow,
		}))
	case *messages.ChangeSettings:
		return answered(g.ChangeSettings(ctx, m.Settings, m.IfVersion, m.AutoRebalanceAsked))
	case *messages.ListQuotas:
		return answered(g.Quotas(ctx, m.Tenant, m.After, m.Limit))
	case *messages.ChangeQuota:
		if m.Remove {
			return answered(g.ChangeQuota(ctx, m.Tenant, nil))
		}
		return answered(g.ChangeQuota(ctx, m.Tenant, &m.LimitBytes))
	case *messages.VerifyQuotas:
		return answered(g.VerifyQuotas(ctx))
	case *messages.PrepareBackup:
		if m.Pending < g.backup.polls {
			return &messages.PrepareBackupReply{Pending: m.Pending + 1}, nil
		}
		return answered(g.PrepareBackup(ctx))
	case *messages.ReleaseBackup:
		g.backup.released.Store(m.Id)
		return &messages.ReleaseBackupReply{}, nil
	case *messages.FetchSnapshot:
		return answered(g.ReadBackup(ctx, m.Index, m.Offset))
	case *messages.DescribeArchive:
		return answered(g.Archive(ctx))
	}
	if declared := messages.OperatorRequestOf(request); declared.GetReply() == "StartJobReply" {
		// The tests that call every route need no separate case for a new kind of job.
		return answered(g.started(messages.JobKind_REPAIR, "", false), g.note(declared.GetDoes()))
	}
	return nil, model.Errorf(model.CodeInternal, "ask the master", "the fake does not know %T", request)
}

func answered[R messages.Answer](reply R, err error) (messages.Answer, error) { return reply, err }
