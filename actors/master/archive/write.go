package archive

import (
	"hash/crc32"
	"slices"

	"tiercel/actors/runtime"
	rules "tiercel/cluster/archive"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// fileWrite is an archive file being written. It takes the normal write path: get a tier 1 volume, append to all
// members, commit to the log. The record includes its path, so a recovery finds it without the log.
type fileWrite struct {
	task     *task
	item     rules.Item
	body     []byte
	number   uint64 // of the grant and of the record
	replicas []string
	then     func(*runtime.Context)
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func (a *Archive) writeFile(
	ctx *runtime.Context, task *task, item rules.Item, body []byte, then func(*runtime.Context),
) {
	a.number++
	item.Bytes = uint64(len(body))
	task.write = &fileWrite{task: task, item: item, body: body, number: a.number, then: then}
	task.since = ctx.Now()
	ctx.Request(ctx.Runtime().Local(a.cfg.CoordinatorPath), &messages.Begin{
		Header: &messages.Header{Request: a.number},
		Items: []*messages.BeginItem{{
			Item: a.number, Tier: uint32(model.TierCritical), Bytes: uint64(len(body)), Tenant: model.SystemTenant,
			Reserved: true, Archive: true,
		}},
	})
}

// writing returns the write in progress if it has this number, and nil otherwise.
func (a *Archive) writing(number uint64) *fileWrite {
	for _, t := range a.tasks() {
		if t.write != nil && t.write.number == number {
			return t.write
		}
	}
	return nil
}

func (a *Archive) onBegun(ctx *runtime.Context, m *messages.BeginReply) {
	for _, g := range m.Grants {
		w := a.writing(g.Item)
		if w == nil {
			continue
		}
		if g.Error != nil {
			a.fail(ctx, w.task, g.Error.Message)
			continue
		}
		w.replicas = g.Members
		w.task.since = ctx.Now()
		ctx.RequestBulk(ctx.Runtime().Peer(model.NodeID(g.Primary), a.cfg.VolumePath(g.Volume, g.Generation)),
			&messages.AppendRecords{
				Header: &messages.Header{Request: w.number}, Volume: g.Volume, Generation: g.Generation,
				Items: []*messages.AppendItem{{
					Item: w.number, Tenant: model.SystemTenant, Path: w.item.Path(), Sequence: a.cfg.Generation,
					Part: w.item.Part, Parts: w.item.Of, Body: w.body,
				}},
			})
	}
}

// onAppended commits a record only if every member has fsynced it, because the archive is needed exactly when disks are
// lost.
func (a *Archive) onAppended(ctx *runtime.Context, m *messages.AppendRecordsReply) {
	for _, item := range m.Items {
		w := a.writing(item.Item)
		if w == nil {
			continue
		}
		switch {
		case item.Error != nil:
			a.fail(ctx, w.task, item.Error.Message)
			continue
		case !item.Durable ||
			slices.ContainsFunc(w.replicas, func(node string) bool { return !slices.Contains(item.DurableOn, node) }):
			a.fail(ctx, w.task, "not every replica of the volume has it on disk")
			continue
		}
		a.commitFile(ctx, w, item.Extent)
	}
}

func (a *Archive) commitFile(ctx *runtime.Context, w *fileWrite, extent *messages.Extent) {
	w.task.since = ctx.Now()
	a.Propose(ctx, &messages.Command{Kind: &messages.Command_PutFile{PutFile: &messages.PutFile{
		File: &messages.FileAttributes{
			Tenant: model.SystemTenant, Path: w.item.Path(), Tier: uint32(model.TierCritical),
			TierAsked: uint32(model.TierCritical),
			SizeBytes: uint64(len(w.body)), Crc32C: crc32.Checksum(w.body, castagnoli),
		},
		Extents: []*messages.Extent{extent},
	}}}, func(ctx *runtime.Context, o *messages.CommitOutcome) {
		if a.writing(w.number) == nil {
			return // given up meanwhile
		}
		if err := o.Result.Err("commit"); err != nil || o.Dropped {
			a.fail(ctx, w.task, "the log did not accept it: "+o.Result.GetMessage())
			return
		}
		a.items[w.item.Path()] = w.item
		w.task.write = nil
		w.then(ctx)
	})
}
