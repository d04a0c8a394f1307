package disk

import (
	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/erasure"
)

// coded is the result of cutting the items of one request into fragments.
type coded struct {
	items []pendingAppend
	err   error
}

// encode computes the fragments of appends outside the mailbox. They are queued afterwards.
func (v *Volume) encode(ctx *runtime.Context, items []pendingAppend) {
	scheme := v.scheme
	ctx.OffloadTo(v.device, func() any {
		done := &coded{items: items}
		for i := 0; i < len(items) && done.err == nil; i++ {
			items[i].fragments, done.err = fragmentsOf(scheme, items[i].item)
		}
		return done
	})
}

func fragmentsOf(scheme model.Scheme, it *messages.AppendItem) ([]*messages.AppendItem, error) {
	bodies := make([][]byte, scheme.Fragments())
	size := int(scheme.MemberBytes(uint64(len(it.Body))))
	for i := range bodies {
		// releaseFragments returns these buffers. Those of a stopped volume may still be in use, and are left to the
		// garbage collector.
		bodies[i] = runtime.PooledPayload(size)[:size]
	}
	sums, err := erasure.Encode(scheme, it.Body, bodies)
	checksums := &messages.FragmentChecksums{
		BodyBytes: uint32(sums.BodyBytes), BodyCrc32C: sums.BodyCRC, Blocks: sums.Blocks,
	}
	items := make([]*messages.AppendItem, len(bodies))
	for i, body := range bodies {
		items[i] = &messages.AppendItem{
			Tenant: it.Tenant, Path: it.Path, Session: it.Session, Sequence: it.Sequence, Part: it.Part,
			Parts: it.Parts, Encoding: it.Encoding, Checksums: checksums, Body: body,
		}
	}
	return items, err
}

func (v *Volume) onCoded(ctx *runtime.Context, m *coded) {
	if m.err != nil {
		v.fail(ctx, "erasure coding failed: "+m.err.Error(), v.self)
	}
	// fail did not see these items, because they were outside of v.pending while they were encoded.
	if v.stopped != "" {
		v.answer(ctx, &batch{items: m.items, err: v.stoppedError()})
		return
	}
	v.pending = append(v.pending, m.items...)
	v.flush(ctx)
}

// storedBy returns what a member stores of an append. The primary is member 0.
func (p *pendingAppend) storedBy(member int) *messages.AppendItem {
	if p.fragments == nil {
		return p.item
	}
	return p.fragments[member]
}

// releaseFragments frees the memory of a batch that all members have synced.
func (b *batch) releaseFragments() {
	for _, p := range b.items {
		for _, f := range p.fragments {
			runtime.Payload(f.Body).Release()
		}
	}
}
