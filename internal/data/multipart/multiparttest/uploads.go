package multiparttest

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// Uploads holds uploads and their parts in memory. The zero value is empty. It is not safe for concurrent use.
type Uploads struct {
	open  []*upload
	begun uint64
}

type upload struct {
	*messages.ListedUpload
	tenant string
	parts  map[string]*messages.FileRow
}

func (s *Uploads) find(tenant string, ref *messages.MultipartRef) (*upload, error) {
	for _, u := range s.open {
		// An id of 0 matches any upload of that name.
		if u.tenant == tenant && u.Ref.Bucket == ref.Bucket && u.Ref.Name == ref.Name &&
			cmp.Or(ref.Id, u.Ref.Id) == u.Ref.Id {
			return u, nil
		}
	}
	return nil, model.Errorf(model.CodeNotFound, "upload", "ended").With(model.DetailReason, model.ReasonNoMultipart)
}

// ChangeMultipart begins or aborts an upload, or removes parts.
func (s *Uploads) ChangeMultipart(_ context.Context, m *messages.ChangeMultipart) (*messages.CommandResult, error) {
	if m.Action == messages.ChangeMultipart_BEGIN {
		s.begun++
		row := &messages.MultipartRow{File: &messages.FileRow{Version: s.begun}, Path: m.File.Path, Key: m.Key}
		row.File.SetAttributes(m.File)
		m.Upload.Id = s.begun
		s.open = append(s.open,
			&upload{&messages.ListedUpload{Ref: m.Upload, Row: row}, m.Tenant, map[string]*messages.FileRow{}})
		return &messages.CommandResult{Version: s.begun}, nil
	}
	u, err := s.find(m.Tenant, m.Upload)
	// For an unknown upload, EndUpload only returns the error.
	if err != nil || m.Action == messages.ChangeMultipart_ABORT {
		return nil, s.EndUpload(m.Tenant, m.Upload)
	}
	for _, p := range m.Parts {
		delete(u.parts, p.Name)
	}
	return &messages.CommandResult{}, nil
}

// EndUpload removes an upload.
func (s *Uploads) EndUpload(tenant string, ref *messages.MultipartRef) error {
	u, err := s.find(tenant, ref)
	s.open = slices.DeleteFunc(s.open, func(other *upload) bool { return other == u })
	return err
}

// PutPart stores the row of a request for a part.
func (s *Uploads) PutPart(req *model.PutRequest, row *messages.FileRow) (*messages.PutReply, error) {
	p := req.Part
	u, err := s.find(req.Tenant, &messages.MultipartRef{Bucket: p.Bucket, Name: p.Upload, Id: p.UploadID})
	if err != nil {
		return nil, err
	}
	u.parts[p.Name] = row
	return &messages.PutReply{Row: row}, nil
}

// Query answers an UploadsQuery or a PartsQuery in one page.
func (s *Uploads) Query(_ context.Context, q *messages.Query) (*messages.QueryReply, error) {
	if m := q.GetUploads(); m != nil {
		page := &messages.UploadsPage{}
		for _, u := range s.open {
			if u.tenant == q.Tenant && u.Ref.Bucket == m.Bucket && strings.HasPrefix(u.Ref.Name, m.NamePrefix) {
				page.Uploads = append(page.Uploads, u.ListedUpload)
			}
		}
		return &messages.QueryReply{Uploads: page}, nil
	}
	u, err := s.find(q.Tenant, q.GetParts().Upload)
	if err != nil {
		return nil, err
	}
	page := &messages.PartsPage{}
	if q.GetParts().Upload.Id == 0 {
		page.Upload = u.Row
	}
	for _, name := range slices.Sorted(maps.Keys(u.parts)) {
		page.Parts = append(page.Parts, &messages.ListedFile{Path: name, Row: u.parts[name]})
	}
	return &messages.QueryReply{Parts: page}, nil
}
