package tiercel

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"net/http"
	"net/url"
	"slices"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

// BatchFile is one file of PutBatch.
type BatchFile struct {
	Path        string
	Content     []byte
	ContentType string
	Meta        map[string]string
	Hash        bool // as in PutOptions
}

// PutBatch stores files of less than 8 MiB together with one request, and returns those that were refused. Unlike a
// Writer it sends an idempotency key, so a repeat stores no file twice. After an error any of the files may be stored.
// The paths must differ.
func (c *Client) PutBatch(ctx context.Context, files []BatchFile, tier model.Tier) (refused []FileError, err error) {
	b := &batch{}
	seen := map[string]bool{}
	for _, f := range files {
		if seen[f.Path] {
			return nil, model.Errorf(model.CodeInvalidArgument, "write "+f.Path,
				"the batch has this path twice; a repeat could store the older content over the newer")
		}
		seen[f.Path] = true
		b.add(f)
	}
	k := batchCall(&WriterOptions{Prefix: "/", Tier: tier})
	k.header.Set("Idempotency-Key", rand.Text())
	k.header.Set("X-Checksum-Crc32c", encodeChecksum(UpdateChecksum(0, b.body)))
	err = c.repeat(ctx, k.op, true, func(timeout time.Duration) (bool, error) {
		answer, err := c.postOnce(ctx, timeout, k, b.body)
		if err != nil {
			return false, err
		}
		var last *model.Error
		// Unlike a Writer, send the whole batch again. With the same key, the server stores only the missing files.
		if _, refused, last = c.classifyOutcome(k, b, answer.Items); last != nil {
			return false, &failure{err: last, retryable: true, server: k.server}
		}
		return false, nil
	})
	return refused, err
}

// StatMany describes those of up to 1,000 paths that exist, with one request.
func (c *Client) StatMany(ctx context.Context, paths []string) ([]api.FileDetails, error) {
	return c.statMany(ctx, paths, nil)
}

// ConfirmMany is StatMany for a caller that will skip writes. It waits until the files, or the release of InRelease,
// are as durable as an acknowledged write. It confirms only paths that the caller may write.
func (c *Client) ConfirmMany(ctx context.Context, paths []string) ([]api.FileDetails, error) {
	return c.statMany(ctx, paths, given("confirm", "true"))
}

func (c *Client) statMany(ctx context.Context, paths []string, query url.Values) ([]api.FileDetails, error) {
	list, err := doJSON[api.FileDetailsList](ctx, c, order{
		op: "look up files", method: http.MethodPost, path: "/batch/stat", body: api.BatchStat{Paths: paths},
		query: query, repeatable: true,
	})
	return list.Files, err
}

// maxRecordBytes bounds the content of one file in a batch; larger ones are uploaded alone.
const maxRecordBytes = model.MaxExtentBytes

// batch is the body of a POST /batch: each file is a protobuf record prefixed with its length (messages/batch.proto).
type batch struct {
	body  []byte
	files []batchFile
}

type batchFile struct {
	path     string
	size     int64
	end      int    // of its record in the body
	checksum string // that its receipt must have
}

// Fields of BatchRecord, with the wire type of bytes.
const (
	recordPath = 1<<3 | 2
	recordData = 2<<3 | 2
	recordType = 4<<3 | 2
	recordMeta = 5<<3 | 2
	recordHash = 6<<3 | 2
	entryName  = 1<<3 | 2 // of an entry of recordMeta
	entryValue = 2<<3 | 2
)

func appendField[T string | []byte](dst []byte, field byte, value T) []byte {
	return append(binary.AppendUvarint(append(dst, field), uint64(len(value))), value...)
}

// add appends a file. It copies the content.
func (b *batch) add(f BatchFile) {
	path := f.Path
	content := f.Content
	front := appendField(make([]byte, 0, 256), recordPath, path)
	if f.ContentType != "" {
		front = appendField(front, recordType, f.ContentType)
	}
	for name, value := range f.Meta {
		front = appendField(front, recordMeta, appendField(appendField(nil, entryName, name), entryValue, value))
	}
	if f.Hash {
		hash := sha256.Sum256(content)
		front = appendField(front, recordHash, hash[:])
	}
	// The content is the last field, and only its tag and length go into front, so that it is copied just once.
	front = append(front, recordData)
	front = binary.AppendUvarint(front, uint64(len(content)))
	b.body = slices.Grow(b.body, len(front)+len(content)+binary.MaxVarintLen64)
	b.body = binary.AppendUvarint(b.body, uint64(len(front)+len(content)))
	b.body = append(append(b.body, front...), content...)
	b.files = append(b.files, batchFile{
		path: path, size: int64(len(content)), end: len(b.body), checksum: encodeChecksum(UpdateChecksum(0, content)),
	})
}

// only returns a batch of the files with these indexes, which ascend.
func (b *batch) only(chosen []int) *batch {
	part := &batch{}
	for _, i := range chosen {
		start := 0
		if i > 0 {
			start = b.files[i-1].end
		}
		part.body = append(part.body, b.body[start:b.files[i].end]...)
		part.files = append(part.files, b.files[i])
		part.files[len(part.files)-1].end = len(part.body)
	}
	return part
}
