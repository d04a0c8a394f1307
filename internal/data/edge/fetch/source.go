package fetch

import (
	"fmt"
	"time"

	"tiercel/cluster/model"
	"tiercel/cluster/reads"
	"tiercel/messages"
)

// How long a request may make no progress. An offline holder is still asked, because it may have just come back.
const (
	progressTimeout = time.Second
	awayTimeout     = 200 * time.Millisecond
	// RetryTimeout applies when there is no other holder to turn to.
	RetryTimeout = 5 * time.Second
)

// Source is an extent and the disks of other nodes that hold it. It must not change once it has been used.
type Source struct {
	Extent  *messages.Extent
	Holders []Holder // at least one. Of a coded record, local disks may be among them
	Scheme  model.Scheme
	// The generation of the cluster and the log index that created the volume. They distinguish volumes that have the
	// same id before and after a restore.
	Generation, CreatedAt uint64

	Retry  bool // every holder has failed once
	Direct bool // the bytes must come from a holder, not from the cache or from another reader's fetch
}

// Holder is a disk with a copy, as the catalog describes it.
type Holder struct {
	Disk     string
	Fragment uint32
	Distance reads.Distance
	Standing reads.Standing
}

func (s *Source) timeout(h Holder) time.Duration {
	switch {
	case h.Standing == reads.Away:
		return awayTimeout
	case s.Retry:
		return RetryTimeout
	}
	return progressTimeout
}

// record identifies immutable content. An offset alone does not: it is used again after a truncation. The checksum of
// the header covers the session and the sequence number of the write, and the checksums of its content.
type record struct {
	clusterGeneration, createdAt            uint64
	volume, generation, offset, recordBytes uint64
	headerCRC                               uint32
}

func (s *Source) record() record {
	e := s.Extent
	return record{s.Generation, s.CreatedAt, e.Volume, e.Generation, e.Offset, e.RecordBytes, e.HeaderCrc32C}
}

// Failures is the error of a read that no holder could serve. It has the error of each, by disk. Readers share it.
type Failures map[string]error

// Error implements error.
func (f Failures) Error() string { return fmt.Sprint(map[string]error(f)) }
