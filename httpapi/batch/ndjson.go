package batch

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"errors"
	"io"

	"tiercel/cluster/model"
	"tiercel/httpapi/parse"
)

// maxLineBytes fits the largest item, even with a fully escaped path.
// Base64 takes 4 bytes for 3, and JSON escapes a byte with at most 6. The rest is for the other syntax.
const maxLineBytes = model.MaxExtentBytes/3*4 + 4 + 6*model.MaxPathBytes + 256

// ndjsonDecoder reads one JSON object a line: {"path","data_base64","tier"?}. An invalid line is a bad item, and
// decoding continues. Empty lines are skipped.
type ndjsonDecoder struct {
	in    *bufio.Reader
	batch batchRequest
	line  growing
}

func (d *ndjsonDecoder) next() (*model.BatchItem, error) {
	for {
		tooLong, err := d.readLine()
		switch {
		// The last line needs no line feed.
		case err != nil && !(errors.Is(err, io.EOF) && len(d.line.data) > 0):
			return nil, err
		case tooLong:
			return &model.BatchItem{Err: errItemTooLarge(int64(len(d.line.data)))}, nil
		case len(bytes.TrimSpace(d.line.data)) > 0:
			return d.decode(d.line.data), nil
		}
	}
}

// readLine reads up to the next line feed. It truncates a line that is too long.
func (d *ndjsonDecoder) readLine() (tooLong bool, err error) {
	d.line.data = d.line.data[:0]
	for {
		piece, err := d.in.ReadSlice('\n')
		if len(d.line.data)+len(piece) > maxLineBytes {
			tooLong = true
		} else if !tooLong {
			if err := d.line.room(len(piece)); err != nil {
				return false, err
			}
			d.line.data = append(d.line.data, piece...)
		}
		if !errors.Is(err, bufio.ErrBufferFull) {
			return tooLong, err
		}
	}
}

func (d *ndjsonDecoder) decode(line []byte) *model.BatchItem {
	f := parse.FieldsOf(parse.DecodeObject(line, "path", "data_base64", "tier"))
	path := f.Text("path")
	tier := model.TierUnset
	if f.Has("tier") {
		tier = f.Tier("tier")
	}
	data := f.Text("data_base64")
	f.Require(f.Has("data_base64"), `the field "data_base64" is missing; an empty file has ""`)
	if f.Err != nil {
		return &model.BatchItem{Path: parse.Clip(path), Err: f.Err}
	}
	// data is a copy, so the content can overwrite the line.
	content, err := base64.StdEncoding.AppendDecode(line[:0], []byte(data))
	size := int64(len(content))
	switch {
	case err != nil:
		return &model.BatchItem{
			Path: parse.Clip(path),
			Err: parse.BadJSON("the field %q is not base64 (RFC 4648 section 4, with padding): %s", "data_base64",
				err),
		}
	case size > model.MaxExtentBytes:
		return &model.BatchItem{Path: parse.Clip(path), Err: errItemTooLarge(size)}
	}
	return d.batch.item(path, tier, size, bytes.NewReader(content))
}
