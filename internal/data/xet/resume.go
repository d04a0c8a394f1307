package xet

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"tiercel/cluster/model"
	"tiercel/internal/data/commit"
	"tiercel/internal/data/xet/wire"
	"tiercel/internal/env"
	"tiercel/messages"
)

// A client sends its shard last, so an interrupted push leaves only xorbs, and its repeat has another session. That
// session is offered those xorbs as bases. The protocol does not say whether a session is still in use, so the xorbs
// are copied, and the earlier session ends only when it is idle and redundant.
const (
	maxSiblings = 32     // sessions that a request examines
	maxResumed  = 16_384 // xorbs that a session takes over: up to 1 TiB
)

// siblings returns other sessions of the principal in the repository.
func (s *Session) siblings(ctx context.Context) (all []*Session, _ error) {
	page, err := messages.AskAll(ctx, s.objects.Store, s.objects.Tenant,
		&messages.StagingsQuery{Prefix: model.StagingPrefix(model.Destination(s.scratch.Area))})
	for _, area := range page.GetAreas() {
		// The pending objects of this principal are in an area of the same kind, but that is not a session.
		own := model.InObjectStaging(area) && model.WritersOf(area) == model.WritersOf(s.objects.Area)
		if own && area != s.objects.Area && area != s.scratch.Area && len(all) < maxSiblings {
			other := *s
			other.scratch.Area = area
			all = append(all, &other)
		}
	}
	return all, err
}

// Leftover is a xorb of another session.
type Leftover struct {
	in   *Session
	name string
}

// FindLeftovers returns the xorbs that a push may have sent before it was interrupted. It returns none once this
// session has a xorb, because the client has then received them, and keeps them.
func (s *Session) FindLeftovers(ctx context.Context) (found []Leftover, _ error) {
	siblings, err := s.siblings(ctx)
	if len(siblings) == 0 {
		return nil, err
	}
	if own, err := list(ctx, s.scratch, s.path(xorbsDir), ""); err != nil || len(own.Files) > 0 {
		return nil, err
	}
	for _, other := range siblings {
		// The chunk list is written after its xorb, so this finds only complete ones.
		if err := other.each(ctx, chunksDir, func(name string) error {
			if len(found) == maxResumed {
				return errTooManyXorbs
			}
			found = append(found, Leftover{other, name})
			return nil
		}); err != nil {
			return found, err
		}
	}
	return found, nil
}

var errTooManyXorbs = invalid("an earlier push has more than %d xorbs", maxResumed)

// OfferLeftovers is OfferAll for the xorbs of other sessions. It calls reserve concurrently.
func (s *Session) OfferLeftovers(ctx context.Context, all []Leftover, reserve func(int64) error) ([][]byte, error) {
	lists := make([][]byte, len(all))
	failures := make([]error, len(all))
	env.Each(s.objects.Env, len(all), commit.Parallel, func(i int) {
		if list, err := s.takeOver(ctx, all[i], reserve); err == nil {
			lists[i] = list
		} else {
			failures[i] = err
		}
	})
	return lists, cmp.Or(failures...)
}

// takeOver makes a xorb a base of this session, which shares its records and its charge. It returns the chunk list.
func (s *Session) takeOver(ctx context.Context, x Leftover, reserve func(int64) error) ([]byte, error) {
	base := x.name[:2*baseIDBytes]
	if err := copyTo(ctx, s.scratch, x.in.path(xorbsDir+x.name), s.path(basesDir+base)); err != nil {
		return nil, err
	}
	if err := copyTo(ctx, s.scratch, x.in.path(chunksDir+x.name), s.path(listsDir+base)); err != nil {
		return nil, err
	}
	list, err := openSource(ctx, s.scratch, s.path(listsDir+base))
	if err != nil {
		return nil, err
	}
	if err := reserve(list.size()); err != nil {
		return nil, err
	}
	return list.readAt(ctx, 0, list.size())
}

// endInterrupted ends the sessions that this one has repeated. The files of the shard must be stored.
func (j *job) endInterrupted(ctx context.Context, shard wire.Shard) error {
	siblings, err := j.siblings(ctx)
	if len(siblings) == 0 {
		return err
	}
	// Versions rise with the log index of the write, so the lowest one tells when this session began. A session that
	// has written since then is a concurrent push, and must stay.
	began := j.stored.row.Version
	if err := j.eachRow(ctx, "", func(_ string, row *messages.FileRow) error {
		began = min(began, row.Version)
		return nil
	}); err != nil {
		return err
	}
	used := usedBytes(shard)
	for _, other := range siblings {
		err = errors.Join(err, other.endIfRedundant(ctx, began, used))
	}
	return err
}

// usedBytes returns, by baseName, how much of each xorb and base the files of a shard contain.
func usedBytes(shard wire.Shard) map[string]uint64 {
	used := map[string]uint64{}
	seen := map[wire.Term]bool{}
	for _, f := range shard.Files {
		for _, t := range f.Terms {
			name := baseName(t.Xorb[:])
			if r, ok := parseRun(t.Xorb); ok {
				name = r.base
			}
			if !seen[t] {
				seen[t] = true
				used[name] += uint64(t.Bytes)
			}
		}
	}
	return used
}

// inventory describes the files of a session.
type inventory struct {
	content map[string]uint64 // by baseName: the sizes of its complete xorbs, or without any, of its bases
	marked  map[string]bool   // the names in usedDir
	newest  uint64            // log index of its last write, without marks; 0: it has no files
}

func (s *Session) inventory(ctx context.Context) (inventory, error) {
	v := inventory{content: map[string]uint64{}, marked: map[string]bool{}}
	bases := map[string]uint64{}
	listed := map[string]bool{}
	err := s.eachRow(ctx, "", func(path string, row *messages.FileRow) error {
		switch dir, name, _ := strings.Cut(path, "/"); dir + "/" {
		case usedDir:
			v.marked[name] = true
			return nil
		case basesDir:
			bases[name] = row.SizeBytes
		case chunksDir: // it sorts before xorbsDir
			listed[name] = true
		case xorbsDir:
			// PutXorb writes the chunk list last. A xorb without one is incomplete, and is never offered.
			if listed[name] {
				v.content[name[:2*baseIDBytes]] = row.SizeBytes
			}
		}
		if v.newest = max(v.newest, row.Version); max(len(bases), len(listed)) > maxResumed {
			return errTooManyXorbs
		}
		return nil
	})
	// A session without complete xorbs holds only the bases that it was offered, so those count in their place.
	if len(v.content) == 0 {
		v.content = bases
	}
	return v, err
}

// endIfRedundant ends a session that has written nothing since a log index, if later sessions have used most of each of
// its xorbs. A client may spread its repeat over several sessions, so each marks the xorbs that it has used.
func (s *Session) endIfRedundant(ctx context.Context, idleSince uint64, used map[string]uint64) error {
	v, err := s.inventory(ctx)
	switch {
	case err != nil || v.newest > idleSince:
		return err
	case v.newest == 0: // a write that is in flight opens the area again
		return s.scratch.CloseIfEmpty(ctx)
	}
	// Of the xorbs that no other session has marked, select those of which this shard has used more than half. If that
	// is all of them, the session can end.
	maps.DeleteFunc(v.content, func(name string, _ uint64) bool { return v.marked[name] })
	redundant := slices.DeleteFunc(slices.Sorted(maps.Keys(v.content)), func(name string) bool {
		return used[name] <= v.content[name]/2
	})
	if len(redundant) == len(v.content) {
		return s.end(ctx)
	}
	return commit.Each(ctx, s.objects.Env, 0, redundant, func(ctx context.Context, name *string) error {
		return s.put(ctx, usedDir+*name, 0, readSpans(ctx))
	})
}
