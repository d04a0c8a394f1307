package repository

import (
	"cmp"
	"context"
	"slices"
	"time"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/catalog/guard"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// maxReopenings limits how often one batch opens the upload again. Each concurrent restore ends it only once.
const maxReopenings = 16

// flush installs the batch.
//
// Equal restores share one upload, because that is how a run continues an interrupted one. The first to finish ends the
// upload. The others open it again, and usually find their remaining files unchanged.
func (r *restoring) flush(ctx context.Context) error {
	batch := r.batch
	r.batch = nil
	r.batchBytes = 0
	r.batchContentBytes = 0
	for reopenings := 0; ; reopenings++ {
		err := r.install(ctx, batch)
		if !lostUpload(err) || reopenings == maxReopenings {
			return err
		}
		if err := r.openUpload(ctx); err != nil {
			return err
		}
	}
}

// lostUpload reports whether a call has failed because the upload, or a part that it had, is gone.
func lostUpload(err error) bool {
	reason := model.ReasonOf(err)
	return reason == "restore_ended" || reason == "restored_content" || reason == model.ReasonNoMultipart
}

// openUpload opens the upload, unless another run has done so.
func (r *restoring) openUpload(ctx context.Context) error {
	begin := &messages.Restore{Action: messages.Restore_BEGIN, NewestVersion: r.contents.NewestVersion}
	_, err := r.sendStep(ctx, begin)
	return err
}

// uncounted returns the items that have no final verdict yet.
func uncounted(items []*item) []*item {
	return slices.DeleteFunc(slices.Clone(items), func(it *item) bool { return it.counted })
}

// install sends the content that the cluster lacks, and installs the items that have no final verdict yet.
func (r *restoring) install(ctx context.Context, batch []*item) error {
	var needed []*item
	files := slices.DeleteFunc(uncounted(batch), func(it *item) bool { return it.GetFile() == nil })
	err := r.decide(ctx, messages.Restore_COMPARE, files, func(it *item, v messages.RestoreVerdict, why string) {
		if v == messages.RestoreVerdict_RESTORE_NEEDED {
			needed = append(needed, it)
			return
		}
		r.Progress.Moved(int64(it.GetFile().Attributes.SizeBytes))
		r.count(it, v, why)
	})
	if err != nil {
		return err
	}
	// The cluster may have other files. holdBack gives a final verdict to the files that would mix two releases in one
	// directory, so their content is not sent.
	if r.mayMix() {
		if err := r.holdBack(ctx, needed); err != nil {
			return err
		}
	}
	if err := r.sendContent(ctx, uncounted(needed), func(it *item, failure error) {
		r.count(it, messages.RestoreVerdict_RESTORE_REFUSED, tiercel.Message(failure))
	}); err != nil {
		return err
	}
	batch = uncounted(batch)
	// For the same reason, a saved release must not become the current one in a directory with other content.
	if err := r.keepCurrent(ctx, batch); err != nil {
		return err
	}
	return r.decide(ctx, messages.Restore_INSTALL, batch, r.count)
}

// decide repeats a command until each item has its verdict, which it passes to then. A command decides only the first
// entries, as many as the catalog's budget for one command allows.
func (r *restoring) decide(
	ctx context.Context, action messages.Restore_Action, items []*item,
	then func(it *item, v messages.RestoreVerdict, refusal string),
) error {
	for most := maxBatchEntries; len(items) > 0; {
		m := &messages.Restore{Action: action}
		for _, it := range items[:min(most, len(items))] {
			m.Entries = append(m.Entries, it.BackupEntry)
		}
		res, err := r.sendStep(ctx, m)
		if err != nil || res == nil || len(res.Verdicts) > len(items) {
			return cmp.Or(err, errAnswer)
		}
		// In this result, Id is the number of pauses of lifecycle rules.
		r.Paused = res.Id > 0
		// The next command carries about twice as many entries as this one has decided, and at least one.
		most = 2*len(res.Verdicts) + 1 // entries without a verdict only fill the log
		if len(res.Verdicts) == 0 {    // a release is being published
			time.Sleep(busyPause)
		}
		// A refused entry is always the last verdict of a command, so one reason is enough.
		why := refusal.Explain(&messages.CommandResult{Code: res.Refusal.GetCode(), Details: res.Refusal.GetDetails()})
		for i, v := range res.Verdicts {
			// The catalog has changed the file: it has got the default retention of its directory, or has lost its
			// public ACL.
			if guard.Retained.On(res, i) {
				r.Retained++
			}
			if guard.Private.On(res, i) {
				r.Private++
			}
			// UNHASHED is not final, and is always the last verdict of a command. Its item stays first, and is sent
			// again once a node has hashed its content.
			if v := messages.RestoreVerdict(v); v != messages.RestoreVerdict_RESTORE_UNHASHED {
				then(items[0], v, why.Message)
				items = items[1:]
			} else if err := r.hash(ctx, items[0].GetFile().GetPart()); concernsOneFile(err) {
				then(items[0], messages.RestoreVerdict_RESTORE_REFUSED, tiercel.Message(err))
				items = items[1:]
			} else if err != nil {
				return err
			}
		}
	}
	return nil
}
