package releases

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/internal/data/download"
	"tiercel/internal/env"
	"tiercel/messages"
)

const (
	// hashFor is how long a node hashes before it reports progress, and gives other requests a turn.
	hashFor = 5 * time.Second
	// hashedAtOnce is the number of files that one request reads at a time.
	hashedAtOnce = 4
	// maxHashRounds limits how often a publish hashes a source that keeps getting new files.
	maxHashRounds = 3
	// maxHashStalls limits the consecutive calls of Hash that leave no fewer bytes.
	maxHashStalls = 12
)

// Progress says how much of a directory has its SHA-256s.
type Progress struct{ HashedBytes, TotalBytes uint64 }

// Done reports whether no hash is missing.
func (p Progress) Done() bool { return p.HashedBytes >= p.TotalBytes }

// Hash computes missing SHA-256s in the source of a publish for a few seconds: in from, or else in dir. Call it until
// the result is Done. With Service.Hashes, a call continues within a file where the previous one has stopped.
func (s Service) Hash(ctx context.Context, dir, from string) (p Progress, _ error) {
	dir = model.AsDirectory(dir)
	from = model.AsDirectory(from)
	if err := release.CheckChange(&messages.ChangeRelease{
		Tenant: s.Tenant, Action: messages.ChangeRelease_HASH, Directory: dir, From: from,
	}); err != nil {
		return p, err
	}
	left := hashFor
	for after, more := "", true; more; more = after != "" {
		step, cancel := s.stepContext(ctx)
		page, err := s.Store.List(step, &messages.List{
			Header: &messages.Header{CheckedOnly: true}, Tenant: s.Tenant, Prefix: cmp.Or(from, dir), After: after,
		})
		cancel()
		if err != nil {
			return p, err
		}
		var missing []string
		for _, f := range page.GetFiles() {
			p.TotalBytes += f.Row.SizeBytes
			if needsHash(f.Row) {
				missing = append(missing, f.Path)
			} else {
				p.HashedBytes += f.Row.SizeBytes
			}
		}
		began := s.env().Now()
		hashed, err := s.HashFiles(ctx, dir, from, missing, left)
		if err != nil {
			return p, err
		}
		p.HashedBytes += hashed
		after = page.GetNext()
		left -= s.env().Now().Sub(began)
	}
	return p, nil
}

// needsHash reports whether a file lacks its SHA-256, and the server can compute it. It cannot for a file that is
// encrypted with a customer's key, which a publish rejects.
func needsHash(row *messages.FileRow) bool { return len(row.SHA256()) == 0 && !row.NeedsCustomerKey() }

// HashFiles is Hash for some absolute paths, and for about a duration. It returns how many of their bytes are hashed.
func (s Service) HashFiles(ctx context.Context, dir, from string, paths []string, d time.Duration) (uint64, error) {
	if len(paths) == 0 || d <= 0 {
		return 0, nil
	}
	if s.HashTurns != nil {
		wait, cancel := s.env().Timeout(ctx, turnTimeout)
		defer cancel()
		if s.HashTurns.Wait(wait, s.Tenant, 1) != nil {
			return 0, ctx.Err() // the caller asks again
		}
		defer s.HashTurns.Release(s.Tenant, 1)
	}
	var total atomic.Uint64
	until := s.env().Now().Add(d)
	pause := func() bool { return s.env().Now().After(until) }
	for group := range slices.Chunk(paths, release.MaxHashes) {
		hashes := make([]*messages.FileHash, len(group))
		err := env.All(ctx, s.env(), len(group), hashedAtOnce, func(ctx context.Context, i int) error {
			hashes[i] = &messages.FileHash{Path: strings.TrimPrefix(group[i], cmp.Or(from, dir))}
			if pause() {
				return nil
			}
			hashed, err := s.hashFile(ctx, group[i], hashes[i], pause)
			total.Add(uint64(hashed))
			if errors.Is(err, download.ErrVersionGone) || model.CodeOf(err) == model.CodeNotFound {
				return nil // the next listing shows what has replaced it
			}
			return err
		})
		// The finished hashes are recorded even after an error, so that their files are not read again.
		hashes = slices.DeleteFunc(hashes, func(h *messages.FileHash) bool { return h.GetSha256() == nil })
		if len(hashes) > 0 {
			record := &messages.ChangeRelease{From: from, Hashes: hashes}
			_, unrecorded := s.change(ctx, messages.ChangeRelease_HASH, dir, record)
			err = cmp.Or(err, unrecorded)
		}
		if err != nil || pause() {
			return total.Load(), err
		}
	}
	return total.Load(), nil
}

// hashFile sets the version of a file and, unless it pauses, its hash.
// It returns how many bytes of the file are hashed.
func (s Service) hashFile(
	ctx context.Context, path string, h *messages.FileHash, pause func() bool,
) (hashed int64, _ error) {
	// s is a copy. This step also reads content for up to hashFor, so it gets that much more time.
	if s.StepTimeout > 0 {
		s.StepTimeout += hashFor
	}
	ctx, cancel := s.stepContext(ctx)
	defer cancel()
	stat, err := s.Store.Stat(ctx, s.Tenant, path, false)
	if err != nil || !needsHash(stat.Row) {
		return int64(stat.GetRow().GetSizeBytes()), err
	}
	h.Version = stat.Row.Version
	h.Sha256, hashed, err = cmp.Or(s.Hashes, &download.Hashes{}).Sum(ctx, pause,
		&download.Source{Gateway: s.Store, Tenant: s.Tenant, Path: path, Row: stat.Row, Stream: ctx, NoPin: true})
	return hashed, err
}

// publish sends a PUBLISH, and computes the hashes that the catalog finds missing.
func (s Service) publish(ctx context.Context, dir string, m *messages.ChangeRelease) (*messages.CommandResult, error) {
	return s.changeHashing(ctx, messages.ChangeRelease_PUBLISH, dir, m)
}

// changeHashing is change for a PUBLISH or an ACTIVATE. Either can also need the hash of a tagged plain file.
func (s Service) changeHashing(
	ctx context.Context, action messages.ChangeRelease_Action, dir string, m *messages.ChangeRelease,
) (*messages.CommandResult, error) {
	s.Hashes = cmp.Or(s.Hashes, &download.Hashes{})
	for round := 0; ; round++ {
		res, err := s.change(ctx, action, dir, proto.CloneOf(m))
		refusal, _ := errors.AsType[*model.Error](err)
		if model.ReasonOf(err) != model.ReasonUnhashed || round == maxHashRounds {
			return res, err
		}
		from := m.From
		if refusal.Details["directory"] == model.AsDirectory(dir) {
			from = ""
		}
		if err := s.hashAll(ctx, dir, from); err != nil {
			return nil, err
		}
	}
}

// hashAll calls Hash until no hash is missing, or until it makes no progress.
func (s Service) hashAll(ctx context.Context, dir, from string) error {
	for least, stalls := uint64(math.MaxUint64), 0; stalls < maxHashStalls; stalls++ {
		p, err := s.Hash(ctx, dir, from)
		if err != nil || p.Done() {
			return err
		}
		if left := p.TotalBytes - p.HashedBytes; left < least {
			least = left
			stalls = 0
		}
	}
	return model.Errorf(model.CodeOverloaded, "publish",
		"the files change faster than this node can hash them, or it is busy with others; try again")
}
