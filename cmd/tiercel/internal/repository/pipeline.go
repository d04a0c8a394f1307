package repository

import (
	"context"

	"golang.org/x/sync/errgroup"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/internal/data/backups"
	"tiercel/messages"
)

// loaders is the number of groups that are in flight.
const loaders = 4

// piece is one record on its way, or without a record the end of an entry.
type piece struct {
	entry  *messages.BackupEntry
	record *messages.BackupFile_Record
	saved  *messages.BackupFile_Record // for Verify: record, before readPieces has found a replacement
	extent *messages.Extent            // of a record that must be read from the cluster
	body   []byte
	err    error // why it is unreadable
}

// weight returns how many bytes the piece moves, at most.
func (p *piece) weight() int {
	if p.extent != nil {
		return int(p.extent.BodyBytes)
	}
	return int(max(p.record.GetBlob().GetBytes(), p.record.GetEncoding().GetContentBytes()))
}

// pipeline collects the pieces that produce adds into groups that fit one call, loads several groups at the same time,
// and passes the pieces to consume in their order. It ends with the first error.
func pipeline(
	ctx context.Context, produce func(add func(*piece) error) error,
	load func(context.Context, []*piece) error, consume func(*piece) error,
) error {
	type group struct {
		pieces []*piece
		bytes  int
		loaded chan error
	}
	g, ctx := errgroup.WithContext(ctx)
	// The consumer holds one further group, which it has taken from the queue.
	queue := make(chan *group, loaders-1)
	next := &group{}
	flush := func() error {
		full := next
		full.loaded = make(chan error, 1)
		next = &group{}
		select {
		case queue <- full:
			g.Go(func() error {
				err := load(ctx, full.pieces)
				full.loaded <- err
				return err
			})
		case <-ctx.Done():
		}
		return ctx.Err()
	}
	g.Go(func() error {
		defer close(queue)
		if err := produce(func(p *piece) (err error) {
			if len(next.pieces) == model.MaxBatchGroupItems || next.bytes+p.weight() > backups.MaxCallBytes {
				err = flush()
			}
			next.pieces = append(next.pieces, p)
			next.bytes += p.weight()
			return err
		}); err != nil {
			return err
		}
		return flush()
	})
	g.Go(func() error {
		for full := range queue {
			err := <-full.loaded
			for i := 0; i < len(full.pieces) && err == nil; i++ {
				err = consume(full.pieces[i])
				// The producer may still refer to the piece, which would keep its content in memory.
				full.pieces[i].body = nil
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	return g.Wait()
}

// call sends a call to the cluster. moves is the size of the content in the call or its answer.
func call(ctx context.Context, c *tiercel.Client, m *messages.BackupCall, moves int) (*messages.BackupAnswer, error) {
	// Backup calls use the same framing as the calls of links between clusters. No link is involved.
	chunks, _, err := messages.EncodeLink(m)
	if err != nil {
		return nil, err
	}
	data, err := c.BackupCall(ctx, "backup", messages.FramesType(model.BackupFormat), chunks, int64(moves))
	if err != nil {
		return nil, err
	}
	answer := &messages.BackupAnswer{}
	return answer, messages.DecodeLink(data, answer, func(int64) error { return nil })
}

var errAnswer error = model.Errorf(model.CodeInternal, "backup", "the server's answer does not match the call")
