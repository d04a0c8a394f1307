package links

import (
	"context"
	"fmt"
	"path"
	"slices"

	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/messages"
)

const (
	// maxParts bounds the parts of one file: enough for the largest one in pieces of 5 MiB.
	maxParts = 1 << 20
	// partsPerCompose keeps one command within the size of a log entry.
	partsPerCompose = 4000
)

// upload is a large file on its way into this cluster. It is stored like a multipart upload of S3, so its parts survive
// failovers, and expire if the file is never completed. All versions of a path share one directory.
type upload struct {
	tenant, id string
	entry      *messages.LinkEntry
}

func newUpload(ref *messages.LinkRef, entry *messages.LinkEntry) upload {
	return upload{ref.Tenant, link.UploadID(entry.Path), entry}
}

func (u upload) directory() string { return model.PartsDir + u.id }

// part returns the attributes of the part that begins at an offset.
func (u upload) part(offset, length uint64, crc uint32) *messages.FileAttributes {
	tier := u.entry.Row.Tier
	return &messages.FileAttributes{
		Tenant: u.tenant, Path: fmt.Sprintf("%s/%016x-%d-%012x", u.directory(), u.entry.Stamp.Content, tier, offset),
		Tier: tier, SizeBytes: length, Crc32C: crc,
	}
}

// storedParts returns the parts that hold the start of the file without a gap, where they end, and all other parts.
func (s *Service) storedParts(
	ctx context.Context, u upload,
) (chain, others []*messages.ListedFile, end uint64, err error) {
	err = s.eachFile(ctx, u.tenant, u.directory()+"/", func(f *messages.ListedFile) {
		if f.Path == u.part(end, 0, 0).Path {
			chain, end = append(chain, f), end+f.Row.SizeBytes
		} else {
			others = append(others, f)
		}
	})
	return chain, others, end, err
}

// linked returns the state of a path, or an error unless the link exists and covers it. The catalog cannot check that
// when parts are written or removed: to it they are ordinary files.
func (s *Service) linked(ctx context.Context, ref *messages.LinkRef, file string) (*messages.LinkEntry, error) {
	query := &messages.LinkQuery{Of: messages.LinkQuery_PATHS, Paths: []string{file}}
	page, err := s.cfg.Cluster.ReadLink(ctx, ref, query, false)
	if err != nil {
		return nil, err
	}
	return page.Entries[0], nil
}

// begin opens the upload of a file, or finds it again, and returns the offset at which it continues.
func (s *Service) begin(ctx context.Context, ref *messages.LinkRef, entry *messages.LinkEntry) (uint64, error) {
	switch local, err := s.linked(ctx, ref, entry.Path); {
	case err != nil:
		return 0, err
	case !link.Replaces(entry.Stamp, local):
		return 0, conflict("the receiving cluster has this change or a newer one by now")
	}
	u := newUpload(ref, entry)
	_, others, end, err := s.storedParts(ctx, u)
	if err == nil {
		err = s.removeParts(ctx, u, others)
	}
	if err != nil {
		return 0, err
	}
	record := &messages.FileAttributes{Tenant: u.tenant, Path: model.UploadsDir + u.id, Tier: entry.Row.Tier}
	replies, err := s.cfg.Cluster.PutGroup(ctx, []*messages.Put{{File: record}})
	if err == nil && replies[0].Error != nil {
		err = conflict("%s", replies[0].Error.Message)
	}
	return end, err
}

// finish composes the file from its parts, without copying them.
func (s *Service) finish(ctx context.Context, ref *messages.LinkRef, entry *messages.LinkEntry) error {
	if _, err := s.linked(ctx, ref, entry.Path); err != nil {
		return err
	}
	u := newUpload(ref, entry)
	chain, _, end, err := s.storedParts(ctx, u)
	if err != nil {
		return err
	}
	if end < entry.Row.SizeBytes {
		return conflict("parts of it are missing, and will be sent again")
	}
	_, crc := sumOf(chain)
	damaged := end != entry.Row.SizeBytes || crc != entry.Row.Crc32C
	if !damaged {
		err = s.compose(ctx, u, chain)
		if damaged = messages.FromError(err).GetDetails()[model.DetailReason] == "upload_lost"; err != nil && !damaged {
			return err // the parts stay for the next try
		}
	}
	chain, others, _, err := s.storedParts(ctx, u) // all are left if the cluster has a newer change by now
	if err == nil {
		err = s.removeParts(ctx, u,
			slices.Concat(chain, others, []*messages.ListedFile{{Path: model.UploadsDir + u.id}}))
	}
	if damaged {
		return conflict("its parts are damaged or lost, and will be sent again")
	}
	return err
}

// compose stores the file. If it has more parts than one command can name, they are first joined into larger ones.
func (s *Service) compose(ctx context.Context, u upload, chain []*messages.ListedFile) error {
	join := func(file *messages.FileAttributes, parts []*messages.ListedFile) (*messages.CommandResult, error) {
		m := &messages.ComposeFile{File: file, Directory: u.directory()}
		for _, f := range parts {
			m.Parts = append(m.Parts, &messages.ComposePart{Name: path.Base(f.Path), Version: f.Row.Version})
		}
		return s.cfg.Cluster.Compose(ctx, m)
	}
	if len(chain) > partsPerCompose {
		var joined []*messages.ListedFile
		var offset uint64
		for parts := range slices.Chunk(chain, partsPerCompose) {
			size, crc := sumOf(parts)
			result, err := join(u.part(offset, size, crc), parts)
			if err != nil {
				return err
			}
			joined, offset = append(joined, &messages.ListedFile{
				Path: parts[0].Path, Row: &messages.FileRow{Version: result.Version},
			}), offset+size
		}
		chain = joined
	}
	_, err := join(link.Attributes(u.tenant, u.entry), chain)
	return err
}

func (s *Service) removeParts(ctx context.Context, u upload, parts []*messages.ListedFile) error {
	for some := range slices.Chunk(parts, 32) {
		err := s.together(ctx, len(some), func(ctx context.Context, i int) error {
			if _, err := s.cfg.Cluster.Delete(ctx, u.tenant, some[i].Path,
				nil); model.CodeOf(err) != model.CodeNotFound {
				return err
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// sumOf returns the size and the checksum of the concatenated parts.
func sumOf(parts []*messages.ListedFile) (size uint64, crc uint32) {
	for _, f := range parts {
		size, crc = size+f.Row.SizeBytes, model.JoinChecksums(crc, f.Row.Crc32C, f.Row.SizeBytes)
	}
	return size, crc
}
