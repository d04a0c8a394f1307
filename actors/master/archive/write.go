package archive

import (
	"hash/crc32"
	"slices"

	"tiercel/actors/runtime"
	rules "tiercel/cluster/archive"
	"tiercel/cluster/model"
	"tiercel/messages"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// writeFile writes a file of the archive, and calls then if it succeeds. It takes the normal write path: get a tier 1
// volume, append to all members, commit to the log. The record includes its path, so a recovery finds it without the
// log.
func (a *Archive) writeFile(
	ctx *runtime.Context, op *operation, item rules.Item, body []byte, then func(*runtime.Context),
) {
	op.writing = true
	item.Bytes = uint64(len(body))
	header := expectReply(a, ctx, op, func(ctx *runtime.Context, m *messages.BeginReply) {
		a.appendFile(ctx, op, m.Grants[0], item, body, then)
	})
	// Reserved and Archive let the write use space that is closed to clients. No volume can be dropped until the
	// archive covers its moves, so a full cluster depends on this write to free space.
	ctx.Request(ctx.Runtime().Local(messages.CoordinatorPath), &messages.Begin{
		Header: header,
		Items: []*messages.BeginItem{{
			Item: header.Request, Tier: uint32(model.TierCritical), Bytes: item.Bytes, Tenant: model.SystemTenant,
			Reserved: true, Archive: true,
		}},
	})
}

// appendFile commits the record only if every member has fsynced it, because the archive is needed exactly when disks
// are lost.
func (a *Archive) appendFile(
	ctx *runtime.Context, op *operation, g *messages.BeginGrant, item rules.Item, body []byte,
	then func(*runtime.Context),
) {
	if g.Error != nil {
		a.fail(ctx, op, g.Error.Message)
		return
	}
	header := expectReply(a, ctx, op, func(ctx *runtime.Context, m *messages.AppendRecordsReply) {
		for _, done := range m.Items {
			lacks := func(disk string) bool { return !slices.Contains(done.DurableOn, disk) }
			switch {
			case done.Error != nil:
				a.fail(ctx, op, done.Error.Message)
			case !done.Durable || slices.ContainsFunc(g.Members, lacks):
				a.fail(ctx, op, "not every replica of the volume has it on disk")
			default:
				a.noteCopies(len(g.Members))
				a.commitFile(ctx, op, done.Extent, item, crc32.Checksum(body, castagnoli), then)
			}
		}
	})
	ctx.RequestBulk(runtime.VolumeActor(ctx.Runtime(), g.Primary, g.Volume, g.Generation),
		&messages.AppendRecords{
			Header: header, Volume: g.Volume, Generation: g.Generation,
			Items: []*messages.AppendItem{{
				Item: g.Item, Tenant: model.SystemTenant, Path: item.Path(), Sequence: a.cfg.Generation,
				Part: item.Part, Parts: item.Of, Body: body,
			}},
		})
}

// noteCopies records the copies of a write. When they rise above one, the next round looks for the files that were
// written before, to replace them.
func (a *Archive) noteCopies(copies int) {
	if a.writeCopies == 1 && copies > 1 {
		a.listingOutdated = true
	}
	a.writeCopies = copies
}

func (a *Archive) commitFile(
	ctx *runtime.Context, op *operation, extent *messages.Extent, item rules.Item, crc uint32,
	then func(*runtime.Context),
) {
	op.since = ctx.Now()
	a.Propose(ctx, &messages.Command{Kind: &messages.Command_PutFile{PutFile: &messages.PutFile{
		File: &messages.FileAttributes{
			Tenant: model.SystemTenant, Path: item.Path(), Tier: uint32(model.TierCritical),
			TierAsked: uint32(model.TierCritical), SizeBytes: item.Bytes, Crc32C: crc,
		},
		Extents: []*messages.Extent{extent},
	}}}, func(ctx *runtime.Context, o *messages.CommitOutcome) {
		switch {
		case !slices.Contains(a.operations(), op): // given up meanwhile
		case o.Dropped || o.Result.Err("commit") != nil:
			a.fail(ctx, op, "the log did not accept it: "+o.Result.GetMessage())
		default:
			a.items[item.Path()] = item
			then(ctx)
		}
	})
}
