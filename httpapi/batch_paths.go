package httpapi

import (
	"cmp"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

// decodePaths reads {"paths":["/a",…],"ranges"?:[…]}. A path that no file can have refuses the request.
func decodePaths(text []byte) (paths []string, ranges []api.BatchRange, err error) {
	_, err = decodeJSON(text, func(d decoder, key string) (_ any, err error) {
		switch key {
		case "paths":
			paths, err = decodeList(d, "path", decodeListedPath)
		case "ranges":
			ranges, err = decodeList(d, "range", decodeRange)
		default:
			err = errUnknownField(key, "paths", "ranges")
		}
		return nil, err
	})
	if err != nil {
		return nil, nil, err
	}
	if paths == nil {
		return nil, nil, badJSON(`the body must be {"paths":[…]}`)
	}
	if len(ranges) > 1 && len(ranges) != len(paths) {
		return nil, nil, badJSON("%d ranges for %d paths; give one for each, or one for all", len(ranges), len(paths))
	}
	return paths, ranges, nil
}

// decodeList reads a JSON array of 1 to model.MaxBatchReadPaths values.
func decodeList[T any](d decoder, name string, read func(decoder) (T, error)) (list []T, err error) {
	if !d.opens('[') || !d.in.More() {
		return nil, badJSON(`the field "%ss" must be a list that is not empty`, name)
	}
	err = d.each(func() error {
		if len(list) == model.MaxBatchReadPaths {
			return model.Errorf(model.CodeTooLarge, "read body",
				"at most %d paths are read at once; ask for the rest in another request", model.MaxBatchReadPaths)
		}
		value, err := read(d)
		if err != nil {
			return badJSON("%s %d: %s", name, len(list), messageOf(err))
		}
		list = append(list, value)
		return nil
	})
	return list, err
}

func decodeListedPath(d decoder) (string, error) {
	t, err := d.token()
	path, ok := t.(string)
	if !ok {
		return "", cmp.Or(err, badJSON("it must be a JSON string"))
	}
	if err := model.CheckStoredPath(path); err != nil {
		return "", badJSON("%q: %s", clip(path), messageOf(err))
	}
	return path, nil
}

func decodeRange(d decoder) (api.BatchRange, error) {
	if !d.opens('{') {
		return api.BatchRange{}, badJSON(`it must be {"offset_bytes","length_bytes"?}`)
	}
	obj, err := d.fields(plainFields("offset_bytes", "length_bytes"))
	offset, badOffset := obj.count("offset_bytes")
	length, badLength := obj.count("length_bytes")
	return api.BatchRange{OffsetBytes: int64(offset), LengthBytes: int64(length)}, cmp.Or(err, badOffset, badLength)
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
