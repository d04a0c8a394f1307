package recovery

import (
	"context"
	"errors"
	"io"
	"strings"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// errNowhere says that no node has the content of a file.
var errNowhere = errors.New("its content is on no node")

// fetch stores a file whose content is not on this node. Other nodes may have it in quarantine, in volumes that were
// created in the lost part of the log.
func (r *redoRun) fetch(ctx context.Context, f *messages.LostFile) error {
	waiting := len(r.waiting)
	err := r.store(ctx, f, r.isCommitted(f), func(req *model.PutRequest) error {
		body := r.bodyOf(ctx, f.Row)
		// Read the first extent before the write begins, so that content which is on no node fails without a request.
		body.next()
		if body.err != nil {
			return body.err
		}
		setBody(req, f.Row, body)
		_, err := r.cluster.Put(ctx, req)
		// A later extent is missing. Put has failed because of that, but the caller needs this very error to give the
		// file up instead of trying again.
		if errors.Is(body.err, errNowhere) {
			return errNowhere
		}
		return err
	})
	// store also returns nil if the cluster has refused the file for now, and then adds it to r.waiting. Such a file
	// does not count as stored, so a file that it may have been renamed from is not deleted.
	r.storedAway[f] = err == nil && len(r.waiting) == waiting
	return err
}

// awayBody reads the kept form of a file extent by extent from any node that has it.
type awayBody struct {
	ctx      context.Context
	from     *redoRun
	piece    []byte
	rest     []*messages.Extent
	err      error
	asStored bool
}

func (r *redoRun) bodyOf(ctx context.Context, row *messages.FileRow) *awayBody {
	return &awayBody{ctx: ctx, from: r, rest: row.Extents, asStored: verbatim(row, row.Extents)}
}

func (b *awayBody) Read(p []byte) (int, error) {
	for len(b.piece) == 0 && b.err == nil {
		if len(b.rest) == 0 {
			return 0, io.EOF
		}
		b.next()
	}
	n := copy(p, b.piece)
	b.piece = b.piece[n:]
	return n, b.err
}

// next reads the next extent, if there is one.
func (b *awayBody) next() {
	if len(b.rest) == 0 {
		return
	}
	e := b.rest[0]
	body, err := b.from.readBody(b.ctx, e)
	if err == nil {
		body, err = keptForm(body, e, b.asStored)
	}
	if b.err = err; err == nil {
		b.piece = body
		b.rest = b.rest[1:]
	}
}

// readBody returns the stored body of a record.
func (r *redoRun) readBody(ctx context.Context, e *messages.Extent) ([]byte, error) {
	// An erasure-coded record must be assembled from several disks. Of any other, one disk has the whole body.
	if row := codedRow(r.part, e.Volume); row != nil {
		return r.readFragments(ctx, row, e)
	}
	// errNowhere is final, so it is returned only if no disk is unreachable and every other one reports not_found.
	failed := mayBeOn(r.unreachableDisks)
	for _, disk := range r.reachableDisks {
		// ReadAside also reads copies in quarantine. Every disk is asked, because the cluster may not know the volume.
		reply, err := r.cluster.ReadAside(ctx, disk, &messages.ReadExtent{Extent: e, To: e.BodyBytes})
		if err == nil {
			return reply.Body, nil
		}
		if model.CodeOf(err) != model.CodeNotFound {
			failed = err // this disk may have the content
		}
	}
	return nil, failed
}

// mayBeOn returns the error for content that only these unreachable disks may have.
func mayBeOn(disks []string) error {
	if len(disks) == 0 {
		return errNowhere
	}
	return model.Errorf(model.CodeUnavailable, "replay changes",
		"content may be on %s, which cannot be reached", strings.Join(disks, ", "))
}
