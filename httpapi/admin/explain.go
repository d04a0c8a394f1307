package admin

import (
	"context"
	"slices"
	"strconv"

	"tiercel/cluster/access"
	"tiercel/cluster/encoding"
	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	"tiercel/httpapi/api"
	"tiercel/httpapi/files"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

// explainRequest is the query of an explanation.
type explainRequest struct {
	tenant, path, from string
	size               uint64
	tier               model.Tier // unset: by the path
}

func readExplain(c *request.Call) (r explainRequest, err error) {
	r.tenant = c.Tenant()
	r.path = c.Params["path"]
	r.from = c.Params["from"]
	tier, known := model.ParseTier(c.Params["tier"])
	switch r.tier = tier; {
	case known:
	case c.Params["tier"] != "":
		return r, parse.BadQuery("the tier must be 1 (critical), 2 (important) or 3 (rebuildable), not %q",
			parse.Clip(c.Params["tier"]))
	case r.path == "":
		return r, parse.BadQuery("give a path, a tier, or both")
	}
	if r.path != "" {
		if err := model.CheckPath(r.path); err != nil {
			return r, parse.BadQuery("the query parameter \"path\": %s", parse.MessageOf(err))
		}
	}
	if size := c.Params["size"]; size != "" {
		if r.size, err = strconv.ParseUint(size, 10, 64); err != nil || r.size > model.MaxContentBytes {
			return r, parse.BadQuery("the size must be a number of bytes up to %d, not %q",
				int64(model.MaxContentBytes), parse.Clip(size))
		}
	}
	if len(r.from) > maxWorkerBytes {
		return r, parse.BadQuery("the worker %q does not exist; /cluster/workers lists them", parse.Clip(r.from))
	}
	return r, nil
}

// ExplainPlacement answers GET /cluster/placement/explain?path=&size=&tier=&from=.
func ExplainPlacement(c *request.Call) error {
	req, err := readExplain(c)
	if err != nil {
		return err
	}
	// Without a path, it is enough that the caller may read some file of the tenant.
	scope := access.File
	if req.path == "" {
		scope = access.Somewhere
	}
	if err := c.Authorize(access.Read, scope, req.path); err != nil {
		return err
	}
	if req.from, err = resolve(c, req.from); err != nil {
		return err
	}
	status, err := askMaster(c, c.Env.Gateway.Cluster)
	if err != nil {
		return err
	}
	tier := req.tier
	reason := "asked for"
	if tier == model.TierUnset {
		tier, reason = c.Env.Gateway.TierOf(status.GetCluster().GetTiers(), req.path)
	}
	ctx := c.Context()
	rules, err := c.Env.Gateway.EncodingRules(ctx, req.tenant)
	if err != nil {
		return err
	}
	rule := encoding.For(rules, req.path)
	reply, err := request.Ask[*messages.ExplainPlacementReply](ctx, c.Env.Gateway, &messages.ExplainPlacement{
		Tier: uint32(tier), Bytes: req.size, From: req.from, Erasure: rule.GetErasure(),
	})
	if err != nil {
		return err
	}
	out := newExplanation(reply)
	out.Path = req.path
	out.Tier = int(tier)
	out.TierReason = reason
	out.SizeBytes = int64(req.size)
	if rule != nil {
		out.Rule = new(files.RuleOf(rule))
	}
	if out.Copies == 0 {
		out.Copies = int(copiesOf(status.GetCluster(), tier))
	}
	out.MinCopies = min(int(minCopiesOf(status, tier)), out.Copies) // the licence may allow fewer
	if req.path != "" {
		if out.Current, err = whereIs(c, ctx, req, status.GetCluster()); err != nil {
			return err
		}
	}
	// markDown reads the list of workers, so it must come before hideSums, which empties it.
	markDown(out)
	if !access.Holds(c.Who, model.ActionMonitor) {
		hideSums(out)
	}
	return c.AnswerValue(out)
}

// markDown marks the copies of the existing file whose workers are down.
// The row of a volume does not say so. It is taken from the reason for which placement has refused each disk.
func markDown(a *api.Explanation) {
	if a.Current == nil {
		return
	}
	down := make(map[string]bool)
	for _, w := range a.Workers {
		if w.Refusal != nil {
			refusal := placement.Refusal(*w.Refusal)
			down[w.DiskID] = refusal == placement.NotHealthy || refusal == placement.Unreached
		}
	}
	for _, v := range a.Current.Volumes {
		for i := range v.Members {
			v.Members[i].Down = down[v.Members[i].DiskID]
		}
	}
}

// hideSums removes what needs the action monitor: how full and how busy workers and volumes are. That is the
// sum over all tenants, from which the work of another one could be derived.
func hideSums(a *api.Explanation) {
	a.Workers = []api.ScoredWorker{}
	a.OpenVolumes = []api.PlacedVolume{}
	if a.Current != nil {
		for i := range a.Current.Volumes {
			a.Current.Volumes[i].EndBytes = nil
		}
	}
}

func newExplanation(r *messages.ExplainPlacementReply) *api.Explanation {
	a := &api.Explanation{
		Copies: int(r.Copies), Erasure: model.Scheme(r.Erasure).String(), PerHost: files.PerHost(r.Erasure),
		Fallback: r.Fallback,
		Weights: api.PlacementTerms{
			FreeCapacity: r.WeightFree, DiskType: r.WeightDisk, IOLoad: r.WeightLoad, Latency: r.WeightLatency,
		},
		Workers: []api.ScoredWorker{}, Choice: []string{}, OpenVolumes: []api.PlacedVolume{},
	}
	for _, disk := range r.Chosen {
		a.Choice = append(a.Choice, messages.NodeOf(disk))
	}
	for _, w := range r.Disks {
		j := api.ScoredWorker{
			WorkerID: messages.NodeOf(w.Disk), DiskID: w.Disk, Terms: api.PlacementTerms{
				FreeCapacity: w.Free, DiskType: w.DiskType, IOLoad: w.Load, Latency: w.Latency,
			}, Score: w.Score, Detail: w.Detail,
			OpenVolumes: int(w.Open), Chosen: w.Chosen > 0,
		}
		if w.Refusal != "" {
			j.Refusal = &w.Refusal
		}
		// Chosen is the disk's place among the chosen ones, from 1.
		if w.Chosen > 0 {
			j.Place = new(int(w.Chosen))
		}
		a.Workers = append(a.Workers, j)
	}
	for _, v := range r.Volumes {
		a.OpenVolumes = append(a.OpenVolumes, newPlacedVolume(v))
	}
	return a
}

func newPlacedVolume(v *messages.VolumeRow) api.PlacedVolume {
	p := api.PlacedVolume{
		VolumeID: v.Id, State: volumeStates[v.State], Tier: int(v.Tier), Erasure: v.Scheme().String(),
		EndBytes: new(int64(max(v.CommittedEnd, v.SealedEnd))), Members: []api.VolumeMember{}, Decision: v.Decision,
		PerHost: files.PerHost(v.Erasure),
	}
	for i, m := range v.Members {
		a := api.VolumeMember{
			WorkerID: messages.NodeOf(m.Disk), DiskID: m.Disk, Primary: i == 0, Verified: m.Verified, Cause: m.Cause,
		}
		if m.Job != 0 {
			a.JobID = new(strconv.FormatUint(m.Job, 10))
		}
		p.Members = append(p.Members, a)
	}
	return p
}

// whereIs says where a file is and why; nil when there is none.
func whereIs(
	c *request.Call,
	ctx context.Context, req explainRequest, cluster *messages.ClusterRow,
) (*api.CurrentPlace, error) {
	stat, err := c.Env.Gateway.Stat(ctx, req.tenant, req.path, true)
	c.MarkIfUnchecked(stat)
	if model.CodeOf(err) == model.CodeNotFound {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	row := stat.Row
	receipt := files.CurrentReceipt(c, ctx, req.path, stat)
	a := &api.CurrentPlace{
		Version: row.Version, SizeBytes: int64(row.SizeBytes), Tier: int(row.Tier), VolumeIDs: []uint64{},
		Members: []string{}, Volumes: []api.PlacedVolume{}, Encoding: receipt.Encoding(),
	}
	switch byTable, reason := c.Env.Gateway.TierOf(cluster.GetTiers(), req.path); {
	// A row records only a tier that a client has chosen. Any other reason is inferred from the present table.
	case row.TierAsked != 0:
		a.TierReason = "it was asked for, when the file was stored or moved to the tier"
	case uint32(byTable) == row.Tier:
		a.TierReason = reason
	default:
		a.TierReason = "it comes from the file's original path, an earlier table or its S3 storage class; " +
			"moves and table changes keep the tier"
	}
	for _, v := range stat.Volumes {
		a.VolumeIDs = append(a.VolumeIDs, v.Id)
		a.Volumes = append(a.Volumes, newPlacedVolume(v))
		for _, m := range v.Members {
			if node := messages.NodeOf(m.Disk); !slices.Contains(a.Members, node) {
				a.Members = append(a.Members, node)
			}
		}
	}
	return a, nil
}
