package batch

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"io"

	"tiercel/cluster/model"
	"tiercel/httpapi/parse"
	"tiercel/messages"
)

// maxRecordBytes fits a record at its limits.
const maxRecordBytes = model.MaxExtentBytes + model.MaxPathBytes + 2*model.MaxMetaBytes

// recordsDecoder reads messages.BatchRecord, each prefixed with its length as a varint, as protodelim writes them.
// Protodelim itself would allocate the declared length up front; here the buffer grows as data arrives. A record that
// cannot be decoded is a bad item, and so is one that is too long: the length says where the next begins.
type recordsDecoder struct {
	in      *bufio.Reader
	batch   batchRequest
	message growing
}

func (d *recordsDecoder) next() (*model.BatchItem, error) {
	size, err := binary.ReadUvarint(d.in)
	switch {
	case errors.Is(err, io.EOF):
		return nil, io.EOF
	case err != nil:
		return nil, malformed(err, "the length before a record cannot be read: %s", err)
	case size > model.MaxContentBytes:
		return nil, badItem("the length before a record says %d bytes, more than a body may have", size)
	// Such a record can be skipped, and fails alone. The length in the case above cannot be true, and ends the batch.
	case size > maxRecordBytes:
		if _, err := io.CopyN(io.Discard, d.in, int64(size)); err != nil {
			return nil, malformed(err, "the body ends within a record of %d bytes", size)
		}
		return &model.BatchItem{Err: errItemTooLarge(int64(size))}, nil
	}
	if err := d.read(int(size)); err != nil {
		return nil, err
	}
	return d.decode(d.message.data), nil
}

// read reads a record as it arrives.
func (d *recordsDecoder) read(size int) error {
	m := &d.message
	m.data = m.data[:0]
	for len(m.data) < size {
		// The buffer at most doubles with each step, so a false length cannot claim much more memory than was sent.
		piece := min(size-len(m.data), max(len(m.data), decodeBytes))
		if err := m.room(piece); err != nil {
			return err
		}
		at := len(m.data)
		n, err := io.ReadFull(d.in, m.data[at:at+piece])
		m.data = m.data[:at+n]
		if err != nil {
			return malformed(err, "the body ends after %d of the %d bytes of a record", len(m.data), size)
		}
	}
	return nil
}

// recordLimits has room for many more entries of metadata than a file may have.
var recordLimits = messages.Limits{MemoryBytes: 128 << 10}

func (d *recordsDecoder) decode(message []byte) *model.BatchItem {
	var r messages.BatchRecord
	if err := recordLimits.Decode(message, &r); err != nil {
		return &model.BatchItem{Err: badItem("the record is no tiercel.batch.v1.BatchRecord: %s", err)}
	}
	switch {
	case len(r.ProtoReflect().GetUnknown()) > 0:
		return &model.BatchItem{
			Path: parse.Clip(r.Path), Err: badItem("the record has fields that tiercel.batch.v1.BatchRecord lacks"),
		}
	case r.Tier > 3:
		return &model.BatchItem{
			Path: parse.Clip(r.Path), Err: badItem("tier %d does not exist; there are 1, 2 and 3", r.Tier),
		}
	case len(r.Data) > model.MaxExtentBytes:
		return &model.BatchItem{Path: parse.Clip(r.Path), Err: errItemTooLarge(int64(len(r.Data)))}
	case len(r.Sha256) > 0 && (len(r.Sha256) != sha256.Size || sha256.Sum256(r.Data) != [sha256.Size]byte(r.Sha256)):
		return &model.BatchItem{Path: parse.Clip(r.Path), Err: badItem("the data does not match its sha256")}
	}
	it := d.batch.item(r.Path, model.Tier(r.Tier), int64(len(r.Data)), bytes.NewReader(r.Data))
	if it.Err == nil {
		it.ContentType = r.ContentType
		it.SHA256 = r.Sha256
		it.Meta, it.Err = recordMeta(&r)
	}
	return it
}

// recordMeta validates the attributes of a record, and returns the stored form of its metadata.
func recordMeta(r *messages.BatchRecord) (map[string]string, error) {
	if err := model.CheckContentType(r.ContentType); err != nil {
		return nil, err
	}
	if len(r.Meta) > model.MaxMetaEntries { // reject them before they are copied
		return nil, badItem("the metadata has %d entries; at most %d are allowed", len(r.Meta), model.MaxMetaEntries)
	}
	var meta model.Meta
	for name, value := range r.Meta {
		if err := parse.AddUserMeta(&meta, []byte(name), value); err != nil {
			return nil, err
		}
	}
	return parse.EncodeMeta(&meta)
}
