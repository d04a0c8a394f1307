package xet

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"io"
	"log/slog"
	"strings"
	"sync"
	"time"

	"tiercel/cluster/model"
	"tiercel/internal/data/commit"
	"tiercel/internal/data/credit"
	"tiercel/internal/data/pending"
	"tiercel/internal/data/xet/wire"
	"tiercel/messages"
)

const (
	// A client begins another shard at 64 MiB, of which a quarter are lookup tables that it does not send. A shard of
	// less than fullShardBytes is therefore the last of its session.
	fullShardBytes = 44 << 20
	maxShardBytes  = 128 << 20
	maxShards      = 256 // of a session; each describes about 64 GiB

	// A few bytes of a shard can repeat a whole xorb. Its files may have freeBytes, and maxRepeats times the content to
	// which they refer.
	freeBytes  = 16 << 30
	maxRepeats = 100

	// retryTime covers a failover. A client retries, too, but from its second retry on it waits for minutes.
	retryTime = time.Minute
	// Estimates of memory: for each file in progress, for a source and each of its extents, for a span and a row.
	workerBytes, extentBytes, spanBytes, rowBytes = 1 << 20, 256, 64, 1 << 10
)

// job is the work on one shard.
type job struct {
	*Session
	name    string
	stored  *source // the shard, which has the tier and the encryption that new files get
	reserve func(bytes int64) error

	opening chan struct{} // has a token while no source is being opened; guards sources
	sources map[string]*source

	lock                   sync.Mutex
	sourceBytes, readBytes int64
	sentBytes              int64 // of the sources that are xorbs
	// assembled has the files whose terms this job has verified, by storing their content. The terms of any other file
	// may describe anything, so they must not cause a write.
	assembled []wire.File
}

// PutShard stores a shard, and returns its name. A repeat has the same name.
func (s *Session) PutShard(ctx context.Context, size int64, body io.Reader) (name string, _ error) {
	if size < 0 || size > maxShardBytes {
		return "", invalid("a shard needs a Content-Length of at most %d; set HF_HUB_DISABLE_XET=1", maxShardBytes)
	}
	// The name of a shard is its hash, which is known only after the upload.
	temporary := s.uniqueName()
	sum := sha256.New()
	if err := s.put(ctx, temporary, size, io.TeeReader(body, sum)); err != nil {
		return "", err
	}
	name = hex.EncodeToString(sum.Sum(nil))
	// A repeated shard overwrites its earlier copy.
	_, err := s.objects.Store.Move(ctx, s.objects.Tenant, s.path(temporary), s.path(shardsDir+name), true)
	return name, retryIfGone(err)
}

// StoreFiles makes pending objects of the files of a shard. A repeat skips those that are stored. The session ends with
// its last shard, or with an error that is not Retryable. reserve is called before memory is used, also concurrently.
func (s *Session) StoreFiles(ctx context.Context, name string, reserve func(int64) error, log *slog.Logger) error {
	j := &job{Session: s, name: name, reserve: reserve, sources: map[string]*source{}, opening: make(chan struct{}, 1)}
	j.opening <- struct{}{}
	shard, err := j.storeFiles(ctx)
	if err != nil {
		// Keep the xorbs as long as a repeat of the shard may succeed.
		if !Retryable(err) && ctx.Err() == nil {
			_ = s.end(ctx) // otherwise it expires
		}
		if model.CodeOf(err) == model.CodeQuotaExceeded {
			return model.Errorf(model.CodeQuotaExceeded, "push",
				"%s; Xet briefly needs twice the size of the files, which HF_HUB_DISABLE_XET=1 avoids",
				messages.FromError(err).Message)
		}
		return err
	}
	if err := j.finish(ctx, shard); err != nil { // it only saves space and later transfers
		log.Warn("cleanup after a Xet upload failed", "error", err.Error())
	}
	return nil
}

// Retryable reports whether StoreFiles may succeed when it is repeated.
func Retryable(err error) bool {
	switch model.CodeOf(err) {
	case model.CodeInvalidArgument, model.CodeTooLarge, model.CodeQuotaExceeded, model.CodeCorrupt:
		return false
	}
	return true
}

// open returns a file of the session.
func (j *job) open(ctx context.Context, name string) (*source, error) {
	if err := j.objects.Env.Wait(ctx, j.opening); err != nil {
		return nil, err
	}
	defer func() { j.opening <- struct{}{} }()
	if s := j.sources[name]; s != nil {
		return s, nil
	}
	s, err := openSource(ctx, j.scratch, j.path(name))
	if model.CodeOf(err) == model.CodeNotFound {
		return nil, invalid("the shard refers to content that this push has not sent, or that has expired; push again")
	}
	if err != nil {
		return nil, err
	}
	if err := j.reserve(extentBytes * int64(4+len(s.extents))); err != nil {
		return nil, err
	}
	j.sources[name] = s
	j.lock.Lock()
	defer j.lock.Unlock()
	j.sourceBytes += s.size()
	if strings.HasPrefix(name, xorbsDir) {
		j.sentBytes += s.size()
	}
	return s, nil
}

func (j *job) readShard(ctx context.Context, name string) (*source, wire.Shard, error) {
	stored, err := j.open(ctx, shardsDir+name)
	if err != nil {
		return nil, wire.Shard{}, err
	}
	content := readSpans(ctx, span{stored, 0, stored.size()})
	defer content.close()
	shard, err := wire.ReadShard(content, j.reserve)
	return stored, shard, err
}

func (j *job) storeFiles(ctx context.Context) (shard wire.Shard, err error) {
	if j.stored, shard, err = j.readShard(ctx, j.name); err != nil {
		return shard, err
	}
	if err := j.reserve(workerBytes * int64(min(len(shard.Files), commit.Parallel))); err != nil {
		return shard, err
	}
	published, err := j.findPublished(ctx, shard.Files)
	if err != nil {
		return shard, err
	}
	store := func(ctx context.Context, f *wire.File) error {
		if published[pending.OID(f.SHA256)].Row != nil {
			return nil
		}
		return j.storeFile(ctx, f)
	}
	return shard, commit.Each(ctx, j.objects.Env, retryTime, shard.Files, store)
}

// findPublished looks for files in the current release. They must not become pending: a client leaves unchanged files
// out of its commit, so nothing would free them.
func (j *job) findPublished(ctx context.Context, all []wire.File) (map[pending.OID]commit.File, error) {
	if err := j.reserve(rowBytes * int64(len(all))); err != nil {
		return nil, err
	}
	found := map[pending.OID]commit.File{}
	size := int64(0)
	for _, f := range all {
		found[pending.OID(f.SHA256)] = commit.File{}
		size += f.Bytes
	}
	_ = j.Repo.SearchCurrent(ctx, found, size) // after an error, the remaining files are stored
	return found, nil
}

func (j *job) storeFile(ctx context.Context, f *wire.File) error {
	id := pending.OID(f.SHA256)
	if row, err := j.objects.Find(ctx, id); row != nil || err != nil {
		return err
	}
	spans, err := j.locate(ctx, *f)
	if err != nil {
		return err
	}
	for _, s := range spans {
		// One of the sources has the hash of the whole file, so a copy of it is enough, whatever the terms say.
		if id.Describes(s.row) { // the file is unchanged
			return copyTo(ctx, j.objects, s.path, j.objects.Path(id))
		}
	}
	// A small shard can make the node read much stored content. Such reads take turns with those of other principals;
	// reading what the client has just sent does not.
	if owner := credit.OwnerOf(ctx, j.objects.Tenant); j.Turns != nil && j.rereads(f.Bytes) {
		if err := j.Turns.Wait(ctx, owner, 1); err != nil {
			return err
		}
		defer j.Turns.Release(owner, 1)
	}
	if err := j.admit(f.Bytes); err != nil {
		return err
	}
	if err = j.assemble(ctx, id, f.Bytes, spans); err != nil {
		// Giving bytes back only lowers the count, and the first error is the one to report.
		_ = j.admit(-f.Bytes) // a retry counts the file again
		return err
	}
	j.lock.Lock()
	defer j.lock.Unlock()
	j.assembled = append(j.assembled, *f)
	return nil
}

// rereads reports whether another file makes the job read more than the client has sent.
func (j *job) rereads(bytes int64) bool {
	j.lock.Lock()
	defer j.lock.Unlock()
	return j.readBytes+bytes > j.sentBytes
}

// admit counts bytes that must be read against the limit of repeats. A negative number gives them back.
func (j *job) admit(bytes int64) error {
	j.lock.Lock()
	defer j.lock.Unlock()
	j.readBytes += bytes
	if j.readBytes > freeBytes+maxRepeats*j.sourceBytes {
		return model.Errorf(model.CodeTooLarge, "push",
			"the files repeat their content more than %d times; set HF_HUB_DISABLE_XET=1 to upload them", maxRepeats)
	}
	return nil
}

// locate returns where the content of a file is.
func (j *job) locate(ctx context.Context, f wire.File) (spans []span, err error) {
	if err := j.reserve(spanBytes * int64(len(f.Terms))); err != nil {
		return nil, err
	}
	var s span
	for i, t := range f.Terms {
		if i == 0 || t != f.Terms[i-1] { // a run of zeros repeats one term
			if s, err = j.locateTerm(ctx, t); err != nil {
				return nil, err
			}
		}
		if last := len(spans) - 1; last >= 0 && spans[last].source == s.source && spans[last].to == s.from {
			spans[last].to = s.to
		} else {
			spans = append(spans, s)
		}
	}
	return spans, nil
}

func (j *job) locateTerm(ctx context.Context, t wire.Term) (s span, err error) {
	content := xorbsDir + t.Xorb.String()
	index := chunksDir + t.Xorb.String()
	at := int64(wire.EntryBytes)
	// The term refers to a run of a base instead of an uploaded xorb.
	if r, ok := parseRun(t.Xorb); ok {
		content = basesDir + r.base
		index = listsDir + r.base
		s.from = r.offset
		at = r.entries
	}
	at += wire.EntryBytes*int64(t.First) + int64(len(wire.Hash{})) // Chunk.Offset
	if s.source, err = j.open(ctx, content); err != nil {
		return s, err
	}
	// A term has only the number of its first chunk. The chunk list has the offset of that chunk within the run.
	if t.First > 0 {
		offset, err := j.readAt(ctx, index, at, 4)
		if err != nil {
			return s, err
		}
		s.from += int64(binary.LittleEndian.Uint32(offset))
	}
	if s.to = s.from + int64(t.Bytes); s.to > s.size() {
		return s, invalid("the shard refers to content beyond the end of the xorb %s", t.Xorb)
	}
	return s, nil
}

func (j *job) readAt(ctx context.Context, name string, offset, n int64) ([]byte, error) {
	s, err := j.open(ctx, name)
	if err != nil {
		return nil, err
	}
	return s.readAt(ctx, offset, n)
}
