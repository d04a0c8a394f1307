package membership

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/messages"
)

func TestSumOf_CountsAFileSystemOnceAndNoDataDirectory(t *testing.T) {
	on := func(fileSystem string) *messages.CapacityReport {
		return &messages.CapacityReport{
			FileSystem: fileSystem, TotalBytes: 100, FileSystemTotalBytes: 100, FreeBytes: 60, UsedBytes: 7,
			WritableBytes: 50, FileSystemWritableBytes: 50,
		}
	}
	sum := sumOf(on("root"), []*messages.CapacityReport{on("a"), on("a"), on("b")})
	assert.Equal(t, []uint64{200, 120, 100, 21},
		[]uint64{sum.TotalBytes, sum.FreeBytes, sum.WritableBytes, sum.UsedBytes})
}
