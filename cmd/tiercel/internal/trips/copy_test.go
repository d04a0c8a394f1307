package trips

import (
	"bytes"
	"context"
	"crypto/md5"
	"fmt"
	"hash/crc32"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/actors"
	"tiercel/cluster/model"
	"tiercel/httpapi/s3/checksum"
	"tiercel/internal/data/edge"
	"tiercel/messages"
)

const mib = 1 << 20

// writeMeter counts the content that edges give to their gateways.
type writeMeter struct {
	*asker
	bytes *atomic.Int64
}

func meterWrites(bytes *atomic.Int64) func(*edge.Config) {
	return func(cfg *edge.Config) { cfg.Asker = writeMeter{cfg.Asker.(*asker), bytes} }
}

func (m writeMeter) Ask(ctx context.Context, to *actor.PID, msg messages.Headed) (proto.Message, error) {
	if write, ok := msg.(interface{ GetBody() []byte }); ok {
		m.bytes.Add(int64(len(write.GetBody())))
	}
	return m.asker.Ask(ctx, to, msg)
}

// copyRanges copies an object in ranges of a size, as boto3 does, and checks the ETag of each part.
func (u *upload) copyRanges(source string, data []byte, size int) {
	for from := 0; from < len(data); from += size {
		to := min(from+size, len(data))
		part := u.nextPart(nil,
			"X-Amz-Copy-Source", source, "X-Amz-Copy-Source-Range", fmt.Sprintf("bytes=%d-%d", from, to-1))
		assert.Equal(u.t, fmt.Sprintf(`"%x"`, md5.Sum(data[from:to])), part.ETag)
	}
}

// storeInParts stores an object as a multipart upload.
func (n *node) storeInParts(path string, data []byte, size int) {
	u := n.beginUpload(path)
	for part := range slices.Chunk(data, size) {
		u.nextPart(part)
	}
	u.complete()
}

// records returns the bytes of content in each record of a file.
func (n *node) records(path string) map[[2]uint64]uint64 {
	stat, err := n.edge.Stat(n.t.Context(), model.DefaultTenant, path, false)
	require.NoError(n.t, err)
	extents, err := n.edge.Extents(n.t.Context(), model.DefaultTenant, path, stat.Row)
	require.NoError(n.t, err)
	records := map[[2]uint64]uint64{}
	for _, e := range extents {
		records[[2]uint64{e.Volume, e.Offset}] = e.ContentBytes()
	}
	return records
}

// checkContent compares an object and its stored CRC with data.
func (n *node) checkContent(path string, data []byte) {
	assert.True(n.t, bytes.Equal(data, n.s3("GET", path, nil).body), "the content of %s", path)
	stat, err := n.edge.Stat(n.t.Context(), model.DefaultTenant, path, false)
	require.NoError(n.t, err)
	assert.Equal(n.t, crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli)), stat.Row.Crc32C)
}

func TestUploadPartCopy_WritesOnlyTheRecordsThatItsRangesCut(t *testing.T) {
	var written atomic.Int64
	withCluster(t, options{edge: meterWrites(&written)}, func(c *cluster) {
		entry := c.nonVoter
		entry.s3("PUT", "/models", nil)
		data := content(1, 48*mib)
		crc64 := checksum.CRC64NVME.New()
		crc64.Write(data)
		for _, source := range []struct {
			name                  string
			partBytes, writtenMiB int
		}{
			{"boto3", 8 * mib, 0},
			{"one-put", 0, 0},
			{"parts-of-5-mib", 5 * mib, 20}, // the ranges cut four records
		} {
			from := "/models/" + source.name
			if source.partBytes == 0 {
				entry.s3("PUT", from, data)
			} else {
				entry.storeInParts(from, data, source.partBytes)
			}
			written.Store(0)
			moved := c.trafficOf(func() {
				u := entry.beginUpload(from + "-copy")
				u.copyRanges(from, data, 8*mib)
				assert.Equal(c.t, checksum.Encode(crc64), u.complete().ChecksumCRC64NVME)
			}).total()

			stored := uint64(0)
			shared := entry.records(from)
			for record, size := range entry.records(from + "-copy") {
				stored += size - shared[record]
			}
			c.t.Logf("%-15s wrote %d MiB, stored %d MiB, sent %d MiB between nodes",
				source.name, written.Load()/mib, stored/mib, moved.bytes/mib)
			assert.EqualValues(c.t, source.writtenMiB*mib, written.Load(), source.name)
			assert.EqualValues(c.t, source.writtenMiB*mib, stored, source.name)
			// The entry node has a copy of the source, and sends what it writes to two followers.
			assert.Less(c.t, moved.bytes, (2*source.writtenMiB+1)*mib, source.name)
			entry.checkContent(from+"-copy", data)
		}
	})
}

func TestUploadPartCopy_IsChargedInFullAndOutlivesItsSourceAndItsVolume(t *testing.T) {
	var written atomic.Int64
	// Each write of more than 2 MiB fills a volume, which is then sealed and merged with others.
	small := func(o *actors.Options) { o.MaxVolumeBytes = 2 * mib }
	withCluster(t, options{actors: small, edge: meterWrites(&written)}, func(c *cluster) {
		entry := c.follower
		entry.s3("PUT", "/models", nil)
		used := func() int64 {
			quotas, err := entry.client.Quotas(c.t.Context(), model.DefaultTenant, "")
			require.NoError(c.t, err)
			return quotas.Quotas[0].UsedBytes
		}
		data := content(1, 10*mib+9)
		entry.storeInParts("/models/source", data, 5*mib)
		source := entry.records("/models/source")
		before := used()
		// The range cuts the first and the last record.
		wanted := data[5*mib-7 : len(data)-2]
		copyRange := func() *upload {
			u := entry.beginUpload("/models/copy")
			u.nextPart(nil, "X-Amz-Copy-Source", "/models/source",
				"X-Amz-Copy-Source-Range", fmt.Sprintf("bytes=%d-%d", 5*mib-7, len(data)-3))
			return u
		}

		written.Store(0)
		aborted := copyRange()
		assert.EqualValues(c.t, 7+7, written.Load())
		assert.InDelta(c.t, len(wanted), used()-before, 1024, "the part is charged once, with its metadata")
		assert.Equal(c.t, 1, bytes.Count(entry.s3("GET", aborted.url, nil).body, []byte("<Part>")))
		entry.s3("DELETE", aborted.url, nil)
		assert.Equal(c.t, before, used())
		entry.checkContent("/models/source", data)

		u := copyRange()
		entry.s3("DELETE", "/models/source", nil)
		time.Sleep(2 * time.Minute)
		u.complete()
		entry.checkContent("/models/copy", wanted)
		for record := range entry.records("/models/copy") {
			assert.NotContains(c.t, source, record, "compaction has not moved the shared record")
		}
	})
}

func TestUploadPartCopy_CanBeRepeatedWithinAQuotaThatItsResultFits(t *testing.T) {
	withCluster(t, options{}, func(c *cluster) {
		entry := c.follower
		entry.s3("PUT", "/models", nil)
		data := content(1, 6*mib)
		entry.s3("PUT", "/models/source", data)
		_, err := entry.client.SetQuota(c.t.Context(), model.DefaultTenant, new(int64(13*mib)))
		require.NoError(c.t, err)
		u := entry.beginUpload("/models/copy")
		for range 2 {
			entry.s3("PUT", u.url+"&partNumber=1", nil, "X-Amz-Copy-Source", "/models/source")
		}
	})
}
