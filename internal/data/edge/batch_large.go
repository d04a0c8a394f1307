package edge

import (
	"errors"
	"io"

	"tiercel/cluster/model"
)

// putAlone stores an item as Put does, after all items before it.
func (b *batching) putAlone(it *model.BatchItem, body io.Reader) error {
	if err := b.flush(); err != nil {
		return err
	}
	if err := b.awaitAll(); err != nil {
		return err
	}
	watched := &watchedBody{from: body}
	reply, err := b.client.put(b.ctx, &model.PutRequest{
		Tenant: b.req.Tenant, Path: it.Path, Tier: it.Tier, Size: it.Size, Body: watched,
		ContentType: it.ContentType, Meta: it.Meta, IdempotencyKey: it.IdempotencyKey,
		Digests: model.Digests{SHA256: it.SHA256},
	}, 0, b.from)
	if watched.err != nil {
		return bodyError(watched.err)
	}
	b.answerNext(it.Path, reply, err)
	return nil
}

// watchedBody keeps the error with which a body ended.
type watchedBody struct {
	from io.Reader
	err  error
}

func (w *watchedBody) Read(p []byte) (int, error) {
	n, err := w.from.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		w.err = err
	}
	return n, err
}
