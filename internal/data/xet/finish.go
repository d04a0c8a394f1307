package xet

import (
	"context"
	"errors"

	"tiercel/internal/data/commit"
	"tiercel/internal/data/xet/wire"
)

// place is an offset in a file of the session.
type place struct {
	name   string
	offset int64
}

// survey is what is known of the shards that have arrived. A file may refer to xorbs that another shard describes.
type survey struct {
	shards  map[string]bool
	entries map[wire.Hash]place // of each xorb's chunks
	// hasLast is true if a shard that is not full has arrived. A client begins another shard only after a full one.
	hasLast bool
}

// update adds the shards that have arrived since the last call.
func (v *survey) update(ctx context.Context, j *job) error {
	return j.each(ctx, shardsDir, func(name string) error {
		if v.shards[name] {
			return nil
		}
		if len(v.shards) == maxShards {
			return invalid("the push has more than %d shards", maxShards)
		}
		stored, shard, err := j.readShard(ctx, name)
		if err == nil {
			v.add(name, stored, shard)
		}
		return err
	})
}

func (v *survey) add(name string, stored *source, shard wire.Shard) {
	v.shards[name] = true
	v.hasLast = v.hasLast || stored.size() < fullShardBytes
	name = shardsDir + name
	for hash, offset := range shard.Xorbs {
		v.entries[hash] = place{name, offset}
	}
}

// finish saves the chunk lists of the files, and ends the session unless another shard needs it.
func (j *job) finish(ctx context.Context, shard wire.Shard) error {
	v := &survey{shards: map[string]bool{}, entries: map[wire.Hash]place{}}
	v.add(j.name, j.stored, shard)
	if err := v.update(ctx, j); err != nil {
		return err
	}
	save := func(ctx context.Context, f *wire.File) error { return j.saveList(ctx, *f, v.entries) }
	// Only the assembled files get a list, because only their terms were verified against their SHA-256.
	saved := commit.Each(ctx, j.objects.Env, 0, j.assembled, save)
	return errors.Join(saved, j.endInterrupted(ctx, shard), j.endIfDone(ctx, v))
}

// endIfDone ends the session if its last shard has arrived, and finished shards describe all xorbs. The protocol has no
// request for that.
func (j *job) endIfDone(ctx context.Context, v *survey) error {
	// Only other shards need the mark, so a full quota does not keep the last one from ending the session.
	// The mark is an empty file.
	marked := j.put(ctx, doneDir+j.name, 0, readSpans(ctx))
	// Look again, because further shards may have arrived while the lists were saved.
	if err := v.update(ctx, j); err != nil {
		return err
	}
	// From here on, v.shards keeps only the shards whose files are not stored yet. They still need the xorbs.
	delete(v.shards, j.name)
	complete := v.hasLast
	err := errors.Join(
		j.each(ctx, doneDir, func(name string) error {
			delete(v.shards, name)
			return nil
		}),
		j.each(ctx, xorbsDir, func(name string) error {
			hash, err := wire.ParseHash(name)
			// A xorb that no shard describes means that another shard is still to come.
			complete = complete && v.entries[hash] != place{}
			return err
		}))
	if err != nil || !complete || len(v.shards) > 0 {
		return errors.Join(marked, err)
	}
	return j.end(ctx)
}
