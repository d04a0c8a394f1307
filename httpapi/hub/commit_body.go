package hub

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"io"
	"strings"

	"tiercel/cluster/model"
	"tiercel/httpapi/parse"
	"tiercel/internal/data/commit"
	"tiercel/internal/data/pending"
)

// maxLineBytes allows a file of 10 MiB in base64, as the public hub does.
const maxLineBytes = 14 << 20

const maxOperations = 200_000

// line is the header of a commit, or one of its operations.
type line struct {
	Key   string
	Value operation
}

// operation has the fields of all kinds of line.
type operation struct {
	Summary, Description          string
	ParentCommit                  *string
	Path, Encoding, Content, Algo string
	OID                           string `json:"oid"`
	Size                          *uint64
}

// checkUsed rejects the fields that belong to another kind of line.
func (l line) checkUsed() error {
	v := l.Value
	// used gets only the fields that this kind of line may have, so any other field makes it differ from v.
	used := operation{Path: v.Path}
	switch l.Key {
	case "header":
		used = operation{Summary: v.Summary, Description: v.Description, ParentCommit: v.ParentCommit}
	case "file":
		used.Encoding = v.Encoding
		used.Content = v.Content
	case "lfsFile":
		used.Algo = v.Algo
		used.OID = v.OID
		used.Size = v.Size
	}
	if v != used {
		return invalidCommit("the line %q for %q has a field of another kind of line",
			parse.Clip(l.Key), parse.Clip(v.Path))
	}
	return nil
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
	r.text = r.text[:0]
	r.count++
	for err = bufio.ErrBufferFull; err == bufio.ErrBufferFull; {
		var piece []byte
		piece, err = r.body.ReadSlice('\n')
		if err := r.grow(len(r.text) + len(piece)); err != nil {
			return l, err
		}
		r.text = append(r.text, piece...)
	}
	// The last line may lack its newline. It is returned now, and the next call returns io.EOF.
	if err != nil && (err != io.EOF || len(bytes.TrimSpace(r.text)) == 0) {
		return l, err
	}
	if err := decodeJSON(r.text, &l); err != nil {
		return l, invalidCommit("line %d of the commit: %s", r.count, parse.MessageOf(err))
	}
	return l, nil
}

// grow reserves the memory for a line of size bytes. Lines reuse it, so only the longest one counts.
func (r *lines) grow(size int) error {
	const copies = 3 // the line, its content in base64, and that content decoded
	if size > maxLineBytes {
		return model.Errorf(model.CodeTooLarge, "commit",
			"line %d of the commit has a file of more than 10 MiB; send it with upload_file", r.count)
	}
	more := size - r.reserved
	if more <= 0 {
		return nil
	}
	r.reserved = size
	return r.reserve(int64(copies * more))
}

// readCommit passes the body of a commit to a draft, and returns its SHA-256.
func readCommit(ctx context.Context, from io.Reader, draft *commit.Draft) (string, error) {
	sum := sha256.New()
	body := lines{body: bufio.NewReaderSize(io.TeeReader(from, sum), 64<<10), reserve: draft.Reserve}
	header, err := body.next()
	// An empty body is rejected below, as one without a header.
	if err != nil && err != io.EOF {
		return "", err
	}
	if header.Key != "header" {
		return "", invalidCommit(`the first line of a commit must have the key "header"`)
	}
	if err := header.checkUsed(); err != nil {
		return "", err
	}
	parent := header.Value.ParentCommit
	if parent != nil {
		*parent = strings.ToLower(*parent)
		if model.CheckReleaseRef(*parent) != nil {
			return "", invalidCommit("parent_commit must be the id of a commit")
		}
	}
	message := strings.TrimSpace(header.Value.Summary + "\n\n" + header.Value.Description)
	if len(message) > model.MaxReleaseMessageBytes {
		return "", invalidCommit("the message and the description of a commit have at most %d bytes together; "+
			"shorten them, and push again", model.MaxReleaseMessageBytes)
	}
	draft.Describe(message, parent)
	// The extra round finds the end of a body with exactly maxOperations.
	for range maxOperations + 1 {
		l, err := body.next()
		if err == io.EOF {
			return hex.EncodeToString(sum.Sum(nil)), nil
		}
		if err == nil {
			err = l.addTo(ctx, draft)
		}
		if err != nil {
			return "", err
		}
	}
	return "", model.Errorf(model.CodeTooLarge, "commit",
		"a commit has at most %d operations; use upload_large_folder", maxOperations)
}

// addTo passes one operation to a draft.
func (l line) addTo(ctx context.Context, draft *commit.Draft) error {
	if err := l.checkUsed(); err != nil {
		return err
	}
	switch v := l.Value; l.Key {
	case "deletedFile":
		return draft.Delete(v.Path, "")
	case "deletedFolder":
		return draft.Delete(strings.TrimSuffix(v.Path, "/"), "/")
	case "file":
		content, err := base64.StdEncoding.DecodeString(v.Content)
		if err != nil || v.Encoding != "base64" {
			return invalidCommit("the content of %q must have the encoding base64", parse.Clip(v.Path))
		}
		return draft.AddFile(ctx, v.Path, content)
	case "lfsFile":
		id, err := pending.ParseOID(v.OID)
		if err := cmp.Or(checkAlgorithm(v.Algo), err); err != nil {
			return err
		}
		// The line has no content. It names a pending object, or a file of one of the repository's releases.
		return draft.AddReference(ctx, v.Path, id, v.Size)
	}
	return invalidCommit("a commit cannot have the operation %q", parse.Clip(l.Key))
}

func invalidCommit(format string, args ...any) error {
	return model.Errorf(model.CodeInvalidArgument, "commit", format, args...)
}
