package form

import (
	"errors"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"strings"

	"tiercel/httpapi/s3/s3err"
)

const (
	// MaxFieldsBytes limits everything before the content of the file. Anybody can send a form, because its signature
	// is among these bytes.
	MaxFieldsBytes = 64 << 10
	maxFields      = 256
	fileVariable   = "${filename}"
)

var (
	errMalformed = s3err.New(http.StatusBadRequest, "MalformedPOSTRequest",
		"The body of your POST request is not well-formed multipart/form-data.")
	errFieldsTooLarge = s3err.New(http.StatusBadRequest, "MaxPostPreDataLengthExceeded",
		"Your POST request fields preceding the upload file were too large.")
)

// Form is an upload form, read up to the content of its file.
type Form struct {
	// Fields holds the fields before the file by their names in lower case. ${filename} is replaced in the key, and
	// the values of a repeated x-amz-meta-* field are joined by commas.
	Fields map[string]string
	// File ends at its own boundary, and only if the rest of the body arrives. Later fields are ignored.
	File io.Reader
}

// Read reads a form up to the content of its file. The form has a key that is not empty.
func Read(body io.Reader, contentType string) (*Form, error) {
	mediaType, parameters, err := mime.ParseMediaType(contentType)
	if mediaType != "multipart/form-data" {
		return nil, s3err.PreconditionFailed.With("Condition",
			"Bucket POST must be of the enclosure-type multipart/form-data")
	}
	if err != nil || parameters["boundary"] == "" || body == nil {
		return nil, errMalformed
	}
	in := &source{body: body, left: MaxFieldsBytes}
	parts := multipart.NewReader(in, parameters["boundary"])
	values := make(map[string][]string)
	for range maxFields + 1 {
		// NextPart would decode a quoted-printable part, and so change the content of the file.
		part, err := parts.NextRawPart()
		// The form has ended properly, but without a file. If in.err is set, the body has failed or was too large, and
		// that is reported instead.
		if err == io.EOF && in.err == nil {
			return nil, s3err.InvalidArgument("file", "0", "POST requires exactly one file upload per request.")
		} else if err != nil {
			return nil, in.explain()
		}
		name := strings.ToLower(part.FormName())
		switch {
		case name == "":
			return nil, errMalformed
		case name == "file":
			in.inFile = true
			return newForm(values, part.FileName(), &file{part: part, in: in})
		case values[name] != nil && !strings.HasPrefix(name, "x-amz-meta-"):
			return nil, s3err.InvalidArgument(name, "", "POST only supports one field named '%s' per request.", name)
		}
		value, err := io.ReadAll(part)
		if err != nil {
			return nil, in.explain()
		}
		values[name] = append(values[name], string(value))
	}
	return nil, errFieldsTooLarge
}

func newForm(values map[string][]string, filename string, content io.Reader) (*Form, error) {
	f := &Form{Fields: make(map[string]string, len(values)), File: content}
	for name, list := range values {
		f.Fields[name] = strings.Join(list, ",")
	}
	filename = filename[strings.LastIndexByte(filename, '\\')+1:] // some browsers send a Windows path
	// A key with many variables could otherwise expand to far more memory than the form has taken.
	if strings.Count(f.Fields["key"], fileVariable)*len(filename) > MaxFieldsBytes {
		return nil, errFieldsTooLarge
	}
	if f.Fields["key"] = strings.ReplaceAll(f.Fields["key"], fileVariable, filename); f.Fields["key"] == "" {
		return nil, s3err.InvalidArgument("key", "",
			"Bucket POST must contain a field named 'key'.  If it is specified, please check the order of the fields.")
	}
	return f, nil
}

// source limits the bytes before the file and records the body's own error, which mime/multipart wraps or drops.
type source struct {
	body   io.Reader
	left   int
	inFile bool
	err    error // never io.EOF
}

func (s *source) Read(b []byte) (int, error) {
	if !s.inFile {
		if b = b[:min(len(b), s.left)]; s.left == 0 {
			s.err = errFieldsTooLarge
			return 0, s.err
		}
	}
	n, err := s.body.Read(b)
	s.left -= n
	if err != nil && err != io.EOF {
		s.err = err
	}
	return n, err
}

// explain returns the error to report after mime/multipart has failed.
func (s *source) explain() error {
	if s.err == nil || errors.Is(s.err, io.ErrUnexpectedEOF) {
		return errMalformed
	}
	return s.err
}

// file is the content of the file.
type file struct {
	part io.Reader
	in   *source
}

func (f *file) Read(b []byte) (int, error) {
	n, err := f.part.Read(b)
	if err == io.EOF && f.in.err == nil {
		// The file is stored once it ends, so the rest of the request must have arrived by then.
		_, _ = io.Copy(io.Discard, f.in) // f.in keeps the error
	}
	if err == nil || (err == io.EOF && f.in.err == nil) {
		return n, err
	}
	return 0, f.in.explain()
}
