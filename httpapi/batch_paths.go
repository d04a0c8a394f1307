package httpapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

// decodePaths reads {"paths":["/a",…],"ranges"?:[…]}. A path that no file can have refuses the request.
func decodePaths(text []byte) (paths []string, ranges []api.BatchRange, err error) {
	dec, err := decoderOf(text)
	if err != nil {
		return nil, nil, err
	}
	dec.DisallowUnknownFields()
	for err == nil && dec.More() {
		switch key, _ := dec.Token(); { // nil after an error
		case key == "paths" && paths == nil:
			paths, err = decodeList(dec, "path", "JSON string", model.CheckStoredPath)
		case key == "ranges" && ranges == nil:
			ranges, err = decodeList(dec, "range", `{"offset_bytes","length_bytes"?}`, checkRange)
		default:
			err = errNoPaths(dec)
		}
	}
	if err != nil {
		return nil, nil, err
	}
	if _, err := dec.Token(); err != nil || paths == nil {
		return nil, nil, errNoPaths(dec)
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return nil, nil, badJSON("the body goes on after its JSON object")
	}
	if len(ranges) > 1 && len(ranges) != len(paths) {
		return nil, nil, badJSON("%d ranges for %d paths; give one for each, or one for all", len(ranges), len(paths))
	}
	return paths, ranges, nil
}

func errNoPaths(dec *json.Decoder) error {
	return badJSON("the body must be {\"paths\":[…]}; it is not near byte %d", dec.InputOffset())
}

// decodeList reads a JSON array of 1 to model.MaxBatchReadPaths values.
func decodeList[T any](dec *json.Decoder, name, form string, check func(T) error) (list []T, err error) {
	if t, err := dec.Token(); err != nil || t != json.Delim('[') {
		return nil, errNoPaths(dec)
	}
	for dec.More() {
		var value *T
		if err := dec.Decode(&value); err != nil || value == nil {
			return nil, badJSON("%s %d is no %s, near byte %d", name, len(list), form, dec.InputOffset())
		}
		if len(list) == model.MaxBatchReadPaths {
			return nil, model.Errorf(model.CodeTooLarge, "read body",
				"at most %d paths are read at once; ask for the rest in another request", model.MaxBatchReadPaths)
		}
		if err := check(*value); err != nil {
			return nil, badJSON("%s %d (%s): %s", name, len(list), clip(fmt.Sprint(*value)), messageOf(err))
		}
		list = append(list, *value)
	}
	if _, err := dec.Token(); err != nil {
		return nil, errNoPaths(dec)
	}
	if len(list) == 0 {
		return nil, badJSON("the list \"%ss\" is empty", name)
	}
	return list, nil
}

func checkRange(r api.BatchRange) error {
	if r.OffsetBytes < 0 || r.LengthBytes < 0 {
		return badJSON("offset and length must not be negative")
	}
	return nil
}

// cutRange returns the bytes [from, to) that a range selects of a file.
func cutRange(r api.BatchRange, size int64) (from, to int64, err error) {
	switch {
	case r.OffsetBytes > size:
		return 0, 0, model.Errorf(model.CodeRangeNotSatisfiable, "get", "the file has only %d bytes", size)
	case r.LengthBytes == 0:
		return r.OffsetBytes, size, nil
	}
	return r.OffsetBytes, r.OffsetBytes + min(r.LengthBytes, size-r.OffsetBytes), nil
}
