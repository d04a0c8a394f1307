package tiercel

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

const (
	// partBytes is the size of the first parts of a file. It is added again after each partsOfASize parts, so that
	// 10,000 parts hold the largest file.
	partBytes    = 16 << 20
	partsOfASize = 128
	// An upload sends partsAtOnce parts at a time, or one for each node if that is more. The uploads of a client share
	// maxExtraParts for that.
	partsAtOnce   = 2
	maxExtraParts = 6
)

// MetaModified is the metadata entry with the modification time of a local file.
const MetaModified = "mtime"

// FormatModified returns a time as a value of MetaModified: Unix seconds, a dot, and nine digits of nanoseconds.
func FormatModified(t time.Time) string { return fmt.Sprintf("%d.%09d", t.Unix(), t.Nanosecond()) }

// ErrFileChanged means that a local file was written to during UploadFile.
var ErrFileChanged = errors.New("it changed while it was read, so it was not stored: put it again")

// UploadFile stores a local file in parts, and sets MetaModified. After a failure or a crash, the same call on the same
// machine sends only the parts that are missing or have another SHA-256. It starts over if the file's modification
// time or the options have changed.
func (c *Client) UploadFile(ctx context.Context, path string, f *os.File, o PutOptions) (api.Receipt, error) {
	before, err := f.Stat()
	if err != nil {
		return api.Receipt{}, err
	}
	if !before.Mode().IsRegular() {
		return api.Receipt{}, model.Errorf(model.CodeInvalidArgument, "put "+path,
			"%s is not a regular file, so its upload cannot resume; store it with Put", f.Name())
	}
	// Some regular files, such as those in /proc, report less than their true size, and would be stored truncated.
	if n, _ := f.ReadAt(make([]byte, 1), before.Size()); n > 0 {
		return api.Receipt{}, fmt.Errorf("%s is longer than its reported size, so it was not stored", f.Name())
	}
	// With the time in the metadata, the unfinished upload of an older state of the file conflicts, and resumeFile
	// replaces it.
	meta := map[string]string{MetaModified: FormatModified(before.ModTime())}
	maps.Copy(meta, o.Meta)
	o.Meta = meta
	// Each part is stored with its SHA-256, by which a later call recognizes the parts that it need not send.
	o.Hash = true
	u, err := c.resumeFile(ctx, path, f.Name(), o)
	if err != nil {
		return api.Receipt{}, err
	}
	receipt, err := u.store(ctx, cutParts(f, before.Size()), func() error {
		after, err := f.Stat()
		if err == nil && (after.Size() != before.Size() || !after.ModTime().Equal(before.ModTime())) {
			return ErrFileChanged
		}
		return err
	})
	code := model.CodeOf(err)
	// After any other error the upload stays, so that the next call can resume it.
	if errors.Is(err, ErrFileChanged) || code == model.CodeQuotaExceeded || code == model.CodePreconditionFailed {
		_ = c.AbortUpload(ctx, u.id) // it only frees the space before the upload expires
	}
	return receipt, err
}

// putInParts stores src through an upload that nobody resumes. After a failure it takes back the progress.
func (c *Client) putInParts(ctx context.Context, path string, src Source, o PutOptions) (api.Receipt, error) {
	var moved atomic.Int64
	progress := o.Progress
	o.Progress = func(bytes int64) {
		moved.Add(bytes)
		progress(bytes)
	}
	u, err := c.BeginUpload(ctx, path, "", o)
	if err != nil {
		return api.Receipt{}, err
	}
	receipt, err := u.store(ctx, cutParts(src.At, src.Size), func() error { return nil })
	if err != nil {
		progress(-moved.Load())
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), firstStallTimeout)
		defer cancel()
		_ = c.AbortUpload(ctx, u.id) // it only frees the space before the upload expires
	}
	return receipt, err
}

// NeedsOnePut reports whether a single PUT may succeed where an upload in parts has failed: parts need quota in
// addition to the file that they replace, an upload has less room for metadata, and a concurrent put of the same local
// file shares the upload and may complete it first.
func NeedsOnePut(err error) bool {
	code := model.CodeOf(err)
	return code == model.CodeQuotaExceeded || code == model.CodeInvalidArgument || code == model.CodeNotFound
}

// resumeFile returns the upload of a local file. It replaces one that was begun with other attributes.
func (c *Client) resumeFile(ctx context.Context, path, name string, o PutOptions) (*Upload, error) {
	host, unnamed := os.Hostname()
	name, err := filepath.Abs(name)
	if err := cmp.Or(err, unnamed); err != nil {
		return nil, err
	}
	// The key depends only on the machine and the local path, so a later process finds the upload without saved state.
	key := fmt.Sprintf("%x", sha256.Sum256([]byte(host+"\x00"+name)))
	u, err := c.BeginUpload(ctx, path, key, o)
	// The conflict with an upload that has other attributes carries the id of that upload.
	stale := detail(err, "upload_id")
	if stale == "" {
		return u, err
	}
	if err := c.AbortUpload(ctx, stale); err != nil && model.CodeOf(err) != model.CodeNotFound {
		return nil, err
	}
	return c.BeginUpload(ctx, path, key, o)
}

// cutParts returns the parts of a file; an empty file has one.
func cutParts(f io.ReaderAt, size int64) (parts []Source) {
	for next := int64(0); next < size || parts == nil; {
		length := min(size-next, partBytes*int64(1+len(parts)/partsOfASize))
		parts = append(parts, section(f, next, length))
		next += length
	}
	return parts
}

func section(f io.ReaderAt, at, length int64) Source {
	open := func() (io.ReadCloser, error) { return io.NopCloser(io.NewSectionReader(f, at, length)), nil }
	return Source{Size: length, Open: open}
}

// store sends the parts, and completes the upload unless check fails. A part that the cluster has lost meanwhile is
// sent once more.
func (u *Upload) store(ctx context.Context, parts []Source, check func() error) (receipt api.Receipt, err error) {
	resent := map[int]bool{}
	for err = u.sendMissing(ctx, parts); ; {
		// The error of check comes first, because a file that has changed may also be why a part has failed.
		if err := cmp.Or(check(), err); err != nil {
			return api.Receipt{}, err
		}
		receipt, err = u.Complete(ctx, len(parts))
		lost, _ := strconv.Atoi(detail(err, "missing_part")) // 0 without this detail
		// Success and any other error end here, and so does a part that is lost a second time.
		if lost < 1 || lost > len(parts) || resent[lost] {
			return receipt, err
		}
		u.o.Progress(-parts[lost-1].Size)
		resent[lost] = true
		err = u.PutPart(ctx, lost, parts[lost-1])
	}
}

// sendMissing stores the parts that the cluster lacks, a few at a time, until one fails.
func (u *Upload) sendMissing(ctx context.Context, parts []Source) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	u.c.discover(ctx, parts[0].Size)
	done := make(chan struct{})
	running := 0
	for next := 0; running > 0 || (next < len(parts) && ctx.Err() == nil); {
		more := next < len(parts) && ctx.Err() == nil
		// Each part in flight beyond partsAtOnce needs another node and one of the client's extra slots. Without them,
		// wait for a part to end, which frees a slot if this upload holds any.
		if !more || (running >= partsAtOnce && (running >= u.c.peers.width() || !u.c.extraParts.take())) {
			<-done
			running--
			// The first partsAtOnce parts in flight hold no slot, so only the end of a further one returns one.
			if running >= partsAtOnce {
				u.c.extraParts.give()
			}
			continue
		}
		number := next + 1
		src := parts[next]
		next++
		running++
		go func() {
			if u.holds(ctx, number, src) {
				u.o.Progress(src.Size)
			} else if err := u.PutPart(ctx, number, src); err != nil {
				stop(err)
			}
			done <- struct{}{}
		}()
	}
	return context.Cause(ctx)
}

// holds reports whether an earlier process has stored a part with the SHA-256 of src.
func (u *Upload) holds(ctx context.Context, number int, src Source) bool {
	stored, _ := u.part(number)
	return stored.sha256 != "" && stored.size == src.Size && src.hashesTo(ctx, stored.sha256)
}
