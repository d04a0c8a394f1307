package batch

import (
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/parse"
)

// decodePaths reads {"paths":["/a",…],"ranges"?:[…]}. A path that no file can have refuses the request.
func decodePaths(text []byte) (paths []string, ranges []api.BatchRange, err error) {
	_, err = parse.DecodeJSON(text, func(d parse.Decoder, key string) (_ any, err error) {
		switch key {
		case "paths":
			paths, err = decodeList(d, "path", decodeListedPath)
		case "ranges":
			ranges, err = decodeList(d, "range", decodeRange)
		default:
			err = parse.ErrUnknownField(key, "paths", "ranges")
		}
		return nil, err
	})
	if err != nil {
		return nil, nil, err
	}
	if paths == nil {
		return nil, nil, parse.BadJSON(`the body must be {"paths":[…]}`)
	}
	if len(ranges) > 1 && len(ranges) != len(paths) {
		return nil, nil,
			parse.BadJSON("%d ranges for %d paths; give one for each, or one for all", len(ranges), len(paths))
	}
	return paths, ranges, nil
}

// decodeList reads a JSON array of 1 to model.MaxBatchReadPaths values.
func decodeList[T any](d parse.Decoder, name string, read func(parse.Decoder) (T, error)) (list []T, err error) {
	if !d.Opens('[') || !d.More() {
		return nil, parse.BadJSON(`the field "%ss" must be a list that is not empty`, name)
	}
	err = d.Each(func() error {
		if len(list) == model.MaxBatchReadPaths {
			return model.Errorf(model.CodeTooLarge, "read body",
				"a request can read at most %d paths; send the rest in another request", model.MaxBatchReadPaths)
		}
		value, err := read(d)
		if err != nil {
			return parse.BadJSON("%s %d: %s", name, len(list), parse.MessageOf(err))
		}
		list = append(list, value)
		return nil
	})
	return list, err
}

func decodeListedPath(d parse.Decoder) (string, error) {
	t, err := d.Token()
	path, ok := t.(string)
	if !ok {
		if err != nil {
			return "", err
		}
		return "", parse.BadJSON("it must be a JSON string")
	}
	err = model.CheckStoredPath(path)
	if err == nil {
		err = parse.CheckReadable(path)
	}
	if err != nil {
		return "", parse.BadJSON("%q: %s", parse.Clip(path), parse.MessageOf(err))
	}
	return path, nil
}

func decodeRange(d parse.Decoder) (api.BatchRange, error) {
	if !d.Opens('{') {
		return api.BatchRange{}, parse.BadJSON(`it must be {"offset_bytes","length_bytes"?}`)
	}
	f := parse.FieldsOf(d.Fields(parse.PlainFields("offset_bytes", "length_bytes")))
	r := api.BatchRange{OffsetBytes: int64(f.Count("offset_bytes")), LengthBytes: int64(f.Count("length_bytes"))}
	return r, f.Err
}

// cutRange returns the bytes [from, to) that a range selects of a file.
func cutRange(r api.BatchRange, size int64) (from, to int64, err error) {
	switch {
	case r.OffsetBytes > size:
		return 0, 0, model.Errorf(model.CodeRangeNotSatisfiable, "get", "the file has only %d bytes", size)
	// A range without a length extends to the end of the file.
	case r.LengthBytes == 0:
		return r.OffsetBytes, size, nil
	}
	return r.OffsetBytes, r.OffsetBytes + min(r.LengthBytes, size-r.OffsetBytes), nil
}
