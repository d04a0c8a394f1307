package tiercel

import (
	"encoding/binary"
	"slices"

	"tiercel/cluster/model"
)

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
	entryName  = 1<<3 | 2 // of an entry of recordMeta
	entryValue = 2<<3 | 2
)

func appendField[T string | []byte](dst []byte, field byte, value T) []byte {
	return append(binary.AppendUvarint(append(dst, field), uint64(len(value))), value...)
}

// add appends a file. It copies the content.
func (b *batch) add(f BatchFile) {
	path, content := f.Path, f.Content
	front := appendField(make([]byte, 0, 256), recordPath, path)
	if f.ContentType != "" {
		front = appendField(front, recordType, f.ContentType)
	}
	for name, value := range f.Meta {
		front = appendField(front, recordMeta, appendField(appendField(nil, entryName, name), entryValue, value))
	}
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
