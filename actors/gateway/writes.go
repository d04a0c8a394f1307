package gateway

import (
	"cmp"
	"slices"

	"tiercel/actors/runtime"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/encoding"
	"tiercel/cluster/feed"
	"tiercel/cluster/license"
	"tiercel/cluster/lifecycle"
	"tiercel/cluster/model"
	"tiercel/cluster/pace"
	"tiercel/cluster/release"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// onPut stores a body of at most one extent: one append, one commit.
func (g *Gateway) onPut(ctx *runtime.Context, m *messages.Put) {
	o, err := newPut(m)
	o.reply = replyPut
	o.small = o.hasContent && len(o.body) <= smallWriteBytes
	g.admitChecked(ctx, m.Header, o, err)
}

// newPut creates the op for a Put and validates it. The caller sets op.reply.
func newPut(m *messages.Put) (*op, error) {
	// A put with Shares refers to records that are already stored, so it has no content to append.
	key := m.GetIdempotencyKey()
	shares := m.GetShares()
	o := &op{
		file: cloneAttributes(m.GetFile()), body: m.GetBody(), encoding: m.GetEncoding(), hasContent: shares == nil,
		checksums: m.GetBlockChecksums(),
	}
	o.queueKeys = []string{pathQueue(o.file.GetTenant(), o.file.GetPath())}
	o.build = func(o *op) *messages.Command {
		put := &messages.PutFile{File: o.file, Shares: shares}
		if o.hasContent {
			put.Extents = []*messages.Extent{o.extent}
		}
		return &messages.Command{IdempotencyKey: key, Kind: &messages.Command_PutFile{PutFile: put}}
	}
	return o, checkPut(o, key)
}

// cloneAttributes makes a shallow copy of f, because the gateway may set the tier and a message must not change after
// it was sent.
func cloneAttributes(f *messages.FileAttributes) *messages.FileAttributes {
	return new(messages.FileAttributes).CopyFrom(f)
}

func checkPut(o *op, idempotencyKey string) error {
	if err := checkFile(o.file, idempotencyKey); err != nil {
		return err
	}
	if o.tooLarge() {
		return model.Errorf(model.CodeTooLarge, "put",
			"a body of %d bytes must be sent as an upload in parts of at most %d", o.contentBytes(),
			model.MaxExtentBytes)
	}
	return nil
}

func checkFile(f *messages.FileAttributes, idempotencyKey string) error {
	if field, mustBe := namespace.BadAttribute(f, idempotencyKey); field != "" {
		return model.Errorf(model.CodeInvalidArgument, "put", "the file's %s must be %s", field, mustBe)
	}
	return checkName(f.Tenant, f.Path)
}

func pathQueue(tenant, path string) string { return tenant + "\x00" + path }

func replyPut(g *Gateway, ctx *runtime.Context, o *op, result *messages.CommandResult, err error) {
	ctx.Send(o.from, g.outcomeOfPut(o, result, err))
}

func (g *Gateway) outcomeOfPut(o *op, result *messages.CommandResult, err error) *messages.PutReply {
	// After a retry or a failure, a volume may still be reading the body. BodyHeld then keeps the caller from reusing
	// its buffer.
	r := &messages.PutReply{
		Header: &messages.Header{Request: o.request}, Error: messages.FromError(err), Result: result,
		BodyHeld: o.appends > 1 || (err != nil && o.appends > 0),
	}
	if err == nil {
		r.Row = &messages.FileRow{
			Version: result.Version, ModifiedUnixMs: result.ModifiedUnixMs, Versioned: result.Versioned,
		}
		r.Row.SetAttributes(o.file)
		// A put has its own extent, and the commit of an upload has those of its parts. A put with Shares has neither.
		if o.extent != nil {
			r.InSync = o.inSync
			r.ErasureWanted = o.missedScheme()
			r.Row.Extents = []*messages.Extent{o.extent}
			r.Volumes = []*messages.VolumeRow{g.volumeOf(o)}
		} else if o.upload != nil {
			r.Volumes = o.upload.volumes
			r.ErasureWanted = o.upload.missedScheme
			r.Row.Extents = o.upload.extents
		}
		// A file's version is the index of its log entry plus the offset. If this entry did not create it, the result
		// is that of an earlier request, such as one with the same Idempotency-Key.
		r.Earlier = result.Version != o.index+result.VersionOffset
		r.Faults = g.faults()
		r.EpochGeneration = g.master.EpochGeneration
		r.EpochTerm = g.master.EpochTerm
		cluster := g.master.Cluster
		r.ReplicationFactor = cluster.GetReplicationFactor()
		r.CopiesWanted = uint32(tier.Wanted(cluster.GetTiers(), model.Tier(r.Row.Tier), int(r.ReplicationFactor)))
	}
	return r
}

// volumeOf describes the volume that holds the content of a write, as it was when that
// became durable.
func (g *Gateway) volumeOf(o *op) *messages.VolumeRow {
	// The writes of one group commit share the row, so nobody may change it.
	if last := &g.described; last.master == g.master && last.row.GetId() == o.volume &&
		last.row.GetGeneration() == o.extent.Generation && slices.Equal(last.replicas, o.replicas) &&
		slices.Equal(last.durableOn, o.durableOn) {
		return last.row
	}
	v := &messages.VolumeRow{
		Id: o.volume, Tier: o.file.Tier, Generation: o.extent.Generation, State: messages.VolumeState_OPEN,
		Erasure: uint32(o.scheme),
	}
	// The licence, and not a lack of workers, is why this tier has one copy.
	if !license.Replicates(g.master.GetCluster(), model.Tier(o.file.Tier)) && len(o.replicas) == 1 {
		v.LicensedCopies = 1 // as in the catalog's row
	}
	// In a cluster on a single host, the volume has more members there than its scheme allows on one host.
	v.SharesHosts = g.master.GetCluster().GetSingleHost() && len(o.replicas) > o.scheme.PerHost() // likewise
	for i, node := range o.replicas {
		v.Members = append(v.Members, &messages.VolumeMember{
			// Verified marks the members that have synced the write. Replicas all have fragment 0.
			Disk: node, Verified: slices.Contains(o.durableOn, node), Fragment: uint32(i % o.scheme.Fragments()),
		})
	}
	g.described = describedVolume{row: v, master: g.master, replicas: o.replicas, durableOn: o.durableOn}
	return v
}

// describedVolume caches the last result of volumeOf, with its inputs.
type describedVolume struct {
	row                 *messages.VolumeRow
	master              *messages.MasterReady
	replicas, durableOn []string
}

// mutation returns the op of a command without content, which is ordered among the other writes to its paths.
func mutation(cmd *messages.Command, tenant string, paths ...string) *op {
	o := &op{reply: replyMutation, build: func(*op) *messages.Command { return cmd }}
	// An op must be in each queue only once. Equal paths are adjacent here: there are two at most, or they are sorted.
	for _, path := range slices.Compact(paths) {
		o.queueKeys = append(o.queueKeys, pathQueue(tenant, path))
	}
	// A bulk command may change many rows, so those of a tenant run one at a time; see bulk.go.
	if _, bulk := pace.Classify(cmd); bulk {
		o.bulkQueue = bulkQueue(tenant)
	}
	return o
}

func (g *Gateway) onDelete(ctx *runtime.Context, m *messages.Delete) {
	cmd := &messages.Command{Kind: &messages.Command_DeleteFile{
		DeleteFile: &messages.DeleteFile{Tenant: m.Tenant, Path: m.Path, Conditions: m.Conditions},
	}}
	g.admitChecked(ctx, m.Header, mutation(cmd, m.Tenant, m.Path), checkName(m.Tenant, m.Path))
}

func (g *Gateway) onMove(ctx *runtime.Context, m *messages.Move) {
	cmd := &messages.Command{Kind: &messages.Command_MoveFile{
		MoveFile: &messages.MoveFile{Tenant: m.Tenant, From: m.From, To: m.To, Overwrite: m.Overwrite},
	}}
	g.admitChecked(ctx, m.Header, mutation(cmd, m.Tenant, m.From, m.To),
		checkName(m.Tenant, m.From), model.CheckStoredPath(m.To))
}

// onCompose creates a file from the parts of an upload.
func (g *Gateway) onCompose(ctx *runtime.Context, m *messages.Compose) {
	file := m.Compose.GetFile()
	cmd := &messages.Command{Kind: &messages.Command_ComposeFile{ComposeFile: m.Compose}}
	cmd.IdempotencyKey = m.IdempotencyKey
	var err error
	if file == nil {
		err = model.Errorf(model.CodeInvalidArgument, "compose", "the file is missing")
	} else {
		err = checkFile(file, m.IdempotencyKey)
	}
	g.admitChecked(ctx, m.Header, mutation(cmd, file.GetTenant(), file.GetPath()), err)
}

// onEditVersions proposes the command that m carries. Despite the name, that may be one of many kinds without content:
// a change of rules, releases, buckets or multipart uploads, a directory's name, or one version of a file.
func (g *Gateway) onEditVersions(ctx *runtime.Context, m *messages.EditVersions) {
	if change := m.GetRelease(); change != nil {
		cmd := &messages.Command{Kind: &messages.Command_ChangeRelease{ChangeRelease: change}}
		g.admitChecked(ctx, m.Header, mutation(cmd, change.Tenant), release.CheckChange(change))
		return
	}
	if move := m.GetMoveDirectory(); move != nil {
		cmd := &messages.Command{Kind: &messages.Command_MoveDirectory{MoveDirectory: move}}
		g.admitChecked(ctx, m.Header, mutation(cmd, move.Tenant, move.From, move.To), release.CheckMove(move))
		return
	}
	if change := m.GetMultipart(); change != nil {
		cmd := &messages.Command{Kind: &messages.Command_ChangeMultipart{ChangeMultipart: change}}
		g.admitChecked(ctx, m.Header, mutation(cmd, change.Tenant))
		return
	}
	if set := m.GetXetEntry(); set != nil {
		cmd := &messages.Command{Kind: &messages.Command_SetXetEntry{SetXetEntry: set}}
		g.admitChecked(ctx, m.Header, mutation(cmd, set.Tenant))
		return
	}
	if step := m.GetRestore(); step != nil {
		cmd := &messages.Command{Kind: &messages.Command_Restore{Restore: step}}
		g.admitChecked(ctx, m.Header, mutation(cmd, messages.RestoreTenant))
		return
	}
	if barrier := m.GetBarrier(); barrier != nil {
		cmd := &messages.Command{Kind: &messages.Command_Barrier{Barrier: barrier}}
		g.admitChecked(ctx, m.Header, mutation(cmd, barrier.Tenant))
		return
	}
	if ack := m.GetAckAudit(); ack != nil {
		g.admitChecked(ctx, m.Header, mutation(&messages.Command{Kind: &messages.Command_AckAudit{AckAudit: ack}}, ""))
		return
	}
	if change := m.GetBucket(); change != nil {
		cmd := &messages.Command{Kind: &messages.Command_ChangeBucket{ChangeBucket: change}}
		g.admitChecked(ctx, m.Header, mutation(cmd, change.Tenant))
		return
	}
	if set := m.GetLifecycle(); set != nil {
		cmd := &messages.Command{Kind: &messages.Command_SetLifecycle{SetLifecycle: set}}
		g.admitChecked(ctx, m.Header, mutation(cmd, set.Tenant, set.Prefix),
			model.CheckTenant(set.Tenant), lifecycle.Invalid(lifecycle.BadField(set)))
		return
	}
	if m.GetFeed() != nil || m.GetWebhooks() != nil {
		g.onEditFeeds(ctx, m)
		return
	}
	if set := m.GetEncoding(); set != nil {
		cmd := &messages.Command{Kind: &messages.Command_SetEncoding{SetEncoding: set}}
		g.admitChecked(ctx, m.Header, mutation(cmd, set.Tenant, set.Rule.GetPrefix()), encoding.Check(set))
		return
	}
	if rule := m.GetRule(); rule != nil {
		cmd := &messages.Command{Kind: &messages.Command_SetVersioning{SetVersioning: rule}}
		g.admitChecked(ctx, m.Header, mutation(cmd, rule.Tenant, rule.Prefix),
			model.CheckTenant(rule.Tenant), model.CheckPrefix(rule.Prefix))
		return
	}
	change := m.GetVersion()
	paths := []string{change.GetPath()}
	// A rollback changes several files, and is ordered among the writes to each of them.
	if change.GetAction() == messages.ChangeVersion_ROLL_BACK {
		paths = nil
		for _, step := range change.Steps {
			paths = append(paths, step.GetPath())
		}
		slices.Sort(paths)
	}
	problems := []error{model.CheckTenant(change.GetTenant())}
	for _, path := range paths {
		problems = append(problems, model.CheckStoredPath(path))
	}
	cmd := &messages.Command{Kind: &messages.Command_ChangeVersion{ChangeVersion: change}}
	g.admitChecked(ctx, m.Header, mutation(cmd, change.GetTenant(), paths...), problems...)
}

// onEditFeeds changes a feed, or webhooks.
func (g *Gateway) onEditFeeds(ctx *runtime.Context, m *messages.EditVersions) {
	if set := m.GetFeed(); set != nil {
		cmd := &messages.Command{Kind: &messages.Command_SetFeed{SetFeed: set}}
		g.admitChecked(ctx, m.Header, mutation(cmd, set.Tenant, set.Prefix), feed.Check(set))
		return
	}
	change := m.GetWebhooks()
	cmd := &messages.Command{Kind: &messages.Command_ChangeWebhooks{ChangeWebhooks: change}}
	g.admitChecked(ctx, m.Header, mutation(cmd, ""), feed.CheckWebhooks(change))
}

// onEditLink changes a link. Stamps decide between changes of a path, so it waits for no other write.
func (g *Gateway) onEditLink(ctx *runtime.Context, m *messages.EditLink) {
	cmd := &messages.Command{Kind: &messages.Command_ChangeLink{ChangeLink: m.Change}}
	g.admitChecked(ctx, m.Header, mutation(cmd, ""))
}

// admitChecked replies with the first of problems that is not nil. If there is none, it admits o.
func (g *Gateway) admitChecked(ctx *runtime.Context, h *messages.Header, o *op, problems ...error) {
	if err := cmp.Or(problems...); err != nil {
		o.from = ctx.Sender()
		o.request = h.GetRequest()
		o.reply(g, ctx, o, nil, err)
		return
	}
	o.principal = h.GetPrincipal()
	o.author = h.GetAuthor()
	g.admit(ctx, h, o)
}

func replyMutation(_ *Gateway, ctx *runtime.Context, o *op, result *messages.CommandResult, err error) {
	ctx.Send(o.from, &messages.MutationReply{
		Header: &messages.Header{Request: o.request}, Error: messages.FromError(err), Result: result,
	})
}
