package tiercel

import (
	"context"
	"crypto/rand"
	"net/http"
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
}

// PutBatch stores files of less than 8 MiB together with one request, and returns those that were refused. Unlike a
// Writer it sends an idempotency key, so a repeat stores no file twice. After an error any of the files may be stored.
// The paths must differ.
func (c *Client) PutBatch(ctx context.Context, files []BatchFile, tier model.Tier) (refused []FileError, err error) {
	b, seen := &batch{}, map[string]bool{}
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
		if _, refused, last = c.classifyOutcome(k, b, answer.Items); last != nil {
			return false, &failure{err: last, again: true, server: k.server}
		}
		return false, nil
	})
	return refused, err
}

// StatMany describes those of up to 1,000 paths that exist, with one request.
func (c *Client) StatMany(ctx context.Context, paths []string) ([]api.FileDetails, error) {
	list, err := doJSON[api.FileDetailsList](ctx, c, order{
		op: "look up files", method: http.MethodPost, path: "/batch/stat", body: api.BatchStat{Paths: paths},
		repeatable: true,
	})
	return list.Files, err
}
