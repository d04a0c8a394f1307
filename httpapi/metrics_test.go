package httpapi

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/valyala/fasthttp"

	"tiercel/httpapi/request"
	"tiercel/messages"
)

// troubledMaster answers what a scrape asks, with another number in each field.
type troubledMaster struct {
	Gateway
	unchecked bool
}

func (m *troubledMaster) Status(context.Context, ...string) (*messages.ClusterStatusReply, error) {
	return &messages.ClusterStatusReply{
		State: "healthy", Unchecked: m.unchecked,
		Cluster: &messages.ClusterRow{
			Maintenance: []*messages.MaintenanceRow{{Host: "a"}}, Brake: &messages.StormBrake{Engaged: true},
			LastBackup: &messages.SavedBackup{AtUnixMs: 1 << 43}, // in the future
		},
		Workers: []*messages.WorkerRow{{State: messages.WorkerState_UNREACHABLE}}, WorkerNodes: []string{"a"},
		Totals:   []*messages.TenantRow{{Files: 2, UsedBytes: 3}},
		Survives: []*messages.Survival{{Disks: 3, Hosts: 2, Racks: 1}},
		VolumeTotals: &messages.VolumeTotals{ByScheme: []*messages.ContentByScheme{ // they differ only in per_host
			{Erasure: 0x402, Tolerates: 1, ContentBytes: 24}, {Erasure: 0x412, Tolerates: 1, ContentBytes: 25},
		}},
		Space: &messages.SpaceReport{
			DeadBytes: 16, ByKind: []*messages.SpaceReport_Pin{{Kind: messages.PinKind_PIN_BACKUP, Bytes: 17}},
		},
		Expiry: &messages.ExpiryRow{
			Totals: &messages.LifecycleTotals{Evicted: &messages.FileCount{Files: 18, Bytes: 19}},
		},
		Capacity: []*messages.CapacityReport{
			{DiskType: "ssd", TotalBytes: 10, UsedBytes: 4, FreeBytes: 5, FullDisks: []string{"a"}},
		},
		Jobs: []*messages.JobRow{{Kind: messages.JobKind_DRAIN, State: messages.JobState_PAUSED}},
		Network: &messages.NetworkStatus{
			Cut: 20, Slow: 21, Saturated: 22, SlowLinks: []*messages.SlowLink{{Host: "a"}, {Host: "b"}},
		},
	}, nil
}

func (*troubledMaster) Ask(_ context.Context, request messages.Headed) (messages.Answer, error) {
	switch m := request.(type) {
	case *messages.DescribeArchive:
		return &messages.DescribeArchiveReply{IntervalMs: 1, LagMs: 6500}, nil
	case *messages.ListWorkers:
		return &messages.ListWorkersReply{Workers: []*messages.WorkerInfo{{
			Node: "a", HostName: "h", Disks: []*messages.DiskInfo{{
				Row:      &messages.DiskRow{Id: "a.1", Path: "/mnt"},
				Capacity: &messages.CapacityReport{Failing: "EIO", OldestCheckSeconds: 23},
			}},
		}}}, nil
	case *messages.ListQuotas:
		if m.After == "" {
			return &messages.ListQuotasReply{Next: "a", Quotas: []*messages.QuotaInfo{{Tenant: "a", UsedBytes: 7}}}, nil
		}
		return &messages.ListQuotasReply{
			Quotas: []*messages.QuotaInfo{{Tenant: "b", Limited: true, LimitBytes: 8}},
		}, nil
	}
	return &messages.DescribeReplicationReply{Tiers: []*messages.TierReplication{
		{Tier: 1, DebtBytes: 11, OldestDebtSeconds: 12, Sealed: 13, Lost: 14, Stranded: 15, Narrow: 26},
	}}, nil
}

func TestMetrics_TheMasterShowsWhatAQuorumConfirms(t *testing.T) {
	scrape := func(master *troubledMaster, query string) string {
		s := New(Config{MasterTerm: func() uint64 { return 1 }, ScrapeTimeout: longEnough}, master)
		var ctx fasthttp.RequestCtx
		ctx.Request.SetRequestURI("http://tiercel/metrics")
		assert.NoError(t,
			s.routeOf("GET", []byte("/metrics")).Serve(&request.Call{Env: s.env, HTTP: &ctx, Query: []byte(query)}))
		return string(ctx.Response.Body())
	}
	text := scrape(&troubledMaster{}, "tenants=true")
	for _, line := range []string{
		`state{state="degraded"} 1`, `state{state="healthy"} 0`, `workers{state="unreachable"} 1`, `cluster_files 2`,
		`logical_bytes 3`, `used_bytes{disk_type="ssd"} 4`, `free_bytes{disk_type="ssd"} 5`, `disks{problem="full"} 1`,
		`jobs{kind="drain",state="paused"} 1`, `brake_engaged 1`, `archive_lag_seconds 6.5`, `debt_bytes{tier="1"} 11`,
		`debt_age_seconds{tier="1"} 12`, `volumes{state="sealed",tier="1"} 13`, `volumes{problem="lost",tier="1"} 14`,
		`volumes{problem="stranded",tier="1"} 15`, `used_bytes{tenant="a"} 7`, `limit_bytes{tenant="b"} 8`,
		`hosts_in_maintenance 1`, `slow_links 2`, `backup_age_seconds 0`, `disks{state="offline"} 1`,
		`disk_state{disk="a.1",host="h",path="/mnt",state="failed",worker="a"} 1`,
		`oldest_check_seconds{disk="a.1",host="h",path="/mnt",worker="a"} 23`,
		`pairs{problem="cut"} 20`, `pairs{problem="slow"} 21`, `pairs{problem="saturated"} 22`,
		`dead_bytes 16`, `pinned_bytes{kind="backup"} 17`, `lifecycle_files_total{reason="evicted"} 18`,
		`lifecycle_bytes_total{reason="evicted"} 19`, `losses{level="host",tier="1"} 2`,
		`{scheme="4+2",survives="1"} 24`, `{scheme="4+2 (2 per host)",survives="1"} 25`, `narrow_volumes{tier="1"} 26`,
	} {
		assert.Contains(t, text, line+"\n")
	}
	assert.NotContains(t, text, `limit_bytes{tenant="a"}`)
	assert.NotContains(t, scrape(&troubledMaster{}, ""), "tiercel_tenant_")
	assert.NotContains(t, scrape(&troubledMaster{unchecked: true}, ""), "tiercel_cluster_")
}
