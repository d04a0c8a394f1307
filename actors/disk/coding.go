package disk

import (
	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/checksum"
	"tiercel/store/erasure"
	"tiercel/store/vfs"
	"tiercel/store/volume"
)

// fragments is what the members of a coded volume store of one append.
type fragments struct {
	item   *messages.AppendItem // the fields that all members get; it has no body
	bodies []vfs.Pieces         // by member. Those with data refer to the body of the request
	parity [][]byte             // the pooled memory of the others
}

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
			items[i].fragments, done.err = fragmentsOf(scheme, &items[i])
		}
		return done
	})
}

func fragmentsOf(scheme model.Scheme, p *pendingAppend) (*fragments, error) {
	body := p.item.Body
	f := &fragments{item: withoutBody(p.item), parity: make([][]byte, scheme.Parity())}
	size := int(scheme.MemberBytes(uint64(len(body))))
	for i := range f.parity {
		// releaseFragments returns these buffers. Those of a stopped volume may still be in use, and are left to the
		// garbage collector.
		f.parity[i] = runtime.PooledPayload(size)[:size]
	}
	// The checksums of another process are not used, but compared with those that Split computes.
	sent := p.item.BlockChecksums
	var known []byte
	if p.local {
		known = sent
	}
	bodies, sums, err := erasure.Split(scheme, body, known, f.parity)
	if err != nil {
		return nil, err
	}
	if len(sent) > 0 && (len(sent) != checksum.ListBytes(len(body)) || checksum.Join(sent, len(body)) != sums.BodyCRC) {
		return nil, model.Errorf(model.CodeCorrupt, "append", "the body does not match the checksums of its entry node")
	}
	f.bodies = bodies
	f.item.BlockChecksums = nil // they are part of Checksums now
	f.item.Checksums = &messages.FragmentChecksums{
		BodyBytes: uint32(sums.BodyBytes), BodyCrc32C: sums.BodyCRC, Blocks: sums.Blocks,
	}
	return f, nil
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

// record returns what the primary, which is member 0, stores of an append.
func (p *pendingAppend) record() volume.Record {
	if p.fragments == nil {
		r := recordOf(p.item)
		r.Trusted = p.local
		return r
	}
	r := recordOf(p.fragments.item)
	r.Pieces = p.fragments.bodies[0]
	r.Trusted = true
	return r
}

// releaseFragments frees the memory of a batch that all members have synced.
func (b *batch) releaseFragments() {
	for _, p := range b.items {
		if p.fragments == nil {
			continue
		}
		for _, memory := range p.fragments.parity {
			runtime.Payload(memory).Release()
		}
	}
}
