package commit

import (
	"bufio"
	"bytes"
	"encoding/json"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"tiercel/cluster/model"
	"tiercel/httpapi/parse"
)

// maxLineBytes allows a file of 10 MiB in base64, as the public hub does.
const maxLineBytes = 14 << 20

// line is the header of a commit, or one of its operations.
type line struct {
	Key   string
	Value struct {
		Summary, Description string
		ParentCommit         *string
		Path, Encoding, OID  string
		Content              string
		Size                 *uint64
	}
}

// lines reads the body of a commit.
type lines struct {
	body     *bufio.Reader
	reserve  func(bytes int64) error
	text     []byte
	reserved int // the length of a line for which memory is reserved
	count    int
}

// next returns io.EOF after the last line.
func (r *lines) next() (l line, err error) {
	r.text, r.count = r.text[:0], r.count+1
	for err = bufio.ErrBufferFull; err == bufio.ErrBufferFull; {
		var piece []byte
		piece, err = r.body.ReadSlice('\n')
		if err := r.grow(len(r.text) + len(piece)); err != nil {
			return l, err
		}
		r.text = append(r.text, piece...)
	}
	if err != nil && (err != io.EOF || len(bytes.TrimSpace(r.text)) == 0) {
		return l, err
	}
	if !utf8.Valid(r.text) || json.Unmarshal(r.text, &l) != nil { // each invalid byte would be decoded as three
		return l, invalid(`line %d of the commit is not a JSON object with "key" and "value"`, r.count)
	}
	return l, nil
}

func (r *lines) grow(size int) error {
	const copies = 3 // the line, its content in base64, and that content decoded
	if size > maxLineBytes {
		return tooLarge("line %d of the commit has a file of more than 10 MiB; send it with upload_file", r.count)
	}
	more := size - r.reserved
	if more <= 0 {
		return nil
	}
	r.reserved = size
	return r.reserve(int64(copies * more))
}

// CheckPath returns invalid_argument unless a commit can add a file at a relative path.
func (r Repo) CheckPath(path string) error {
	if err := model.CheckPath(r.Pending.Area + path); err != nil {
		return invalid("%q cannot be pushed: %s", parse.Clip(path), parse.MessageOf(err))
	}
	if slices.Contains(strings.Split(path, "/"), ".git") || model.StagingOf(r.Current.Directory+path) != "" {
		return invalid("%q cannot be pushed: it is in .git or in a staging area", parse.Clip(path))
	}
	return nil
}

func invalid(format string, args ...any) error {
	return model.Errorf(model.CodeInvalidArgument, "commit", format, args...)
}

func tooLarge(format string, args ...any) error {
	return model.Errorf(model.CodeTooLarge, "commit", format, args...)
}
