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
func (r *redoing) fetch(ctx context.Context, f *messages.LostFile) error {
	waiting := len(r.waiting)
	err := r.store(ctx, f, r.isCommitted(f), func(req *model.PutRequest) error {
		body := &awayBody{ctx: ctx, from: r, rest: f.Row.Extents}
		if body.next(); body.err != nil {
			return body.err
		}
		req.Body = body
		_, err := r.cluster.Put(ctx, req)
		if errors.Is(body.err, errNowhere) {
			return errNowhere
		}
		return err
	})
	r.copied[f] = err == nil && len(r.waiting) == waiting
	return err
}

// awayBody reads content extent by extent from any node that has it.
type awayBody struct {
	ctx   context.Context
	from  *redoing
	piece []byte
	rest  []*messages.Extent
	err   error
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
	b.err = errNowhere
	if len(b.from.away) > 0 {
		b.err = model.Errorf(model.CodeUnavailable, "replay changes",
			"content may be on %s, which cannot be reached", strings.Join(b.from.away, ", "))
	}
	for _, node := range b.from.nodes {
		piece, err := b.from.cluster.ReadAside(b.ctx, node, b.rest[0])
		if err == nil {
			b.piece, b.rest, b.err = piece, b.rest[1:], nil
			return
		}
		if model.CodeOf(err) != model.CodeNotFound {
			b.err = err // this node may have the content
		}
	}
}
