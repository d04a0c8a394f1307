package mover

import (
	"context"
	"slices"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// tierMove moves the files that lifecycle rules want in another tier, one at a time. A file that cannot move blocks no
// other, and keeps the job from ending.
type tierMove struct {
	*mover
	// tooLarge has the smallest file of this pass for which a tier had no room. Larger ones are not even read.
	tooLarge [len(model.Tiers) + 1]refusal
	delays   delays
}

type refusal struct {
	sizeBytes uint64
	err       error
}

func (t *tierMove) count(ctx context.Context, cursor string) (items, bytes uint64, next string, err error) {
	page, err := messages.Ask(ctx, t.Edge, "", &messages.DueMovesQuery{After: cursor})
	for _, due := range page.GetMoves() {
		items++
		bytes += due.SizeBytes
	}
	return items, bytes, page.GetNext(), err
}

func (t *tierMove) move(ctx context.Context, cursor string) (next string, err error) {
	page, err := messages.Ask(ctx, t.Edge, "", &messages.DueMovesQuery{After: cursor})
	for _, due := range page.GetMoves() {
		switch err := t.moveFile(ctx, due); {
		case ctx.Err() != nil:
			return "", ctx.Err()
		case err == nil:
			t.moved(due.SizeBytes)
		case !changed(err):
			t.skip(due.Tenant, due.Path, err)
		}
		t.publish(ctx, nil)
	}
	return page.GetNext(), err
}

func (t *tierMove) moveFile(ctx context.Context, due *messages.DueMove) (err error) {
	if r := t.tooLarge[due.Tier]; r.err != nil && due.SizeBytes >= r.sizeBytes {
		return r.err
	}
	move := func() error {
		return t.Edge.MoveByRule(ctx, due, func(bytes uint64) (uint64, error) { return t.grant(ctx, bytes) })
	}
	// Only a file of several extents can fail after it has written parts, which stay as dead space. So only its retries
	// back off across passes.
	if due.SizeBytes > model.MaxExtentBytes {
		err = t.delays.try(fileID{due.Tenant, due.Path, due.SizeBytes, due.Tier}, t.env.Now, move)
	} else {
		err = move()
	}
	if lacksSpace(err) {
		t.tooLarge[due.Tier] = refusal{due.SizeBytes, err}
		t.state.Walk.AwaitsSpace = true
	}
	return err
}

// changed reports whether a move has failed because the file or its rule has changed meanwhile.
func changed(err error) bool {
	switch model.CodeOf(err) {
	case model.CodeNotFound, model.CodeConflict, model.CodePreconditionFailed:
		// An object lock is an obstacle and not a change, so such a file is reported as skipped.
		return model.ReasonOf(err) != "locked_tier"
	}
	return false
}

func (t *tierMove) endPass(context.Context) (done bool, err error) {
	t.state.Walk.AwaitsSpace = slices.ContainsFunc(t.tooLarge[:], func(r refusal) bool { return r.err != nil })
	clear(t.tooLarge[:])
	t.delays.endPass()
	return t.state.Walk.SkippedFiles == 0, nil
}
