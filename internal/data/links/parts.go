package links

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/internal/data/multipart"
	"tiercel/messages"
)

const (
	// maxParts bounds the parts of one file: enough for the largest one in pieces of 5 MiB.
	maxParts = 1 << 20
	// partsPerCompose keeps one command within the size of a log entry.
	partsPerCompose = 4000
)

// upload is a large file on its way into this cluster. Its parts survive failovers, and are freed when the file is no
// longer awaited. All versions of a path share one upload; the name of a part says which content it has.
type upload struct {
	*multipart.Upload
	entry *messages.LinkEntry
}

func (s *Service) upload(ref *messages.LinkRef, entry *messages.LinkEntry) upload {
	return upload{&multipart.Upload{
		Store: s.cfg.Cluster, Tenant: ref.Tenant, Name: link.UploadID(entry.Path),
	}, entry}
}

// part returns the attributes of the part that begins at an offset.
func (u upload) part(offset, length uint64, crc uint32) *messages.FileAttributes {
	tier := u.entry.Row.Tier
	ref := u.Ref(fmt.Sprintf("%016x-%d-%012x", u.entry.Stamp.Content, tier, offset))
	return &messages.FileAttributes{
		Tenant: u.Tenant, Path: ref.Label(), Part: ref, Tier: tier, SizeBytes: length, Crc32C: crc,
	}
}

// chain returns the parts that hold the start of the file without a gap, all other parts, and where the first kind
// ends. A part's name has its content, tier and offset, so parts of another version of the file are among the others.
// So are parts that lack the encryption that the entry needs.
func (u upload) chain(stored multipart.Parts) (chain, others multipart.Parts, end uint64) {
	for _, f := range stored {
		if f.Path == u.part(end, 0, 0).Part.Part && f.Row.Encryption.Satisfies(u.entry.Row.Encryption) {
			chain = append(chain, f)
			end += f.Row.SizeBytes
		} else {
			others = append(others, f)
		}
	}
	return chain, others, end
}

// joinChain replaces the parts at the start of the file by a single one, to make room under the tenant's file limit. It
// ignores errors: the call for another part may have joined them first.
func (u upload) joinChain(ctx context.Context) {
	stored, _, _ := u.Parts(ctx, "", model.MaxRemovedParts)
	if chain, _, _ := u.chain(stored); len(chain) > 1 {
		_, _ = u.Join(ctx, u.part(0, 0, 0), chain)
	}
}

// linked returns the local state of an entry's path, or an error unless the link exists and covers it. The catalog
// does not check that when parts are written or removed. It also checks the entry's lock.
func (s *Service) linked(
	ctx context.Context, ref *messages.LinkRef, entry *messages.LinkEntry,
) (*messages.LinkEntry, error) {
	query := &messages.LinkQuery{Of: messages.LinkQuery_PATHS, Paths: []string{entry.Path}}
	page, err := s.cfg.Cluster.ReadLink(ctx, ref, query, false)
	if err != nil {
		return nil, err
	}
	if drops, err := s.lockCheck(ref).drops(ctx, entry); err != nil {
		return nil, err
	} else if drops {
		return nil, conflict(noLock)
	}
	return page.Entries[0], nil
}

// begin opens the upload of a file, or finds it again, and returns the offset at which it continues.
func (s *Service) begin(ctx context.Context, ref *messages.LinkRef, entry *messages.LinkEntry) (uint64, error) {
	switch local, err := s.linked(ctx, ref, entry); {
	case err != nil:
		return 0, err
	case !link.Replaces(entry.Stamp, local):
		return 0, conflict("the receiving cluster has this change or a newer one by now")
	}
	entry, err := s.importer(ref).entry(ctx, entry)
	if err != nil {
		return 0, err
	}
	u := s.upload(ref, entry)
	target := multipart.Target{File: &messages.FileAttributes{Tier: entry.Row.Tier}, Key: entry.Path}
	if _, err := u.Begin(ctx, target); err != nil {
		return 0, conflict("%s", reason(err)) // the cluster has just answered, so only this file is held
	}
	stored, _, err := u.Parts(ctx, "", multipart.AllParts)
	_, others, end := u.chain(stored)
	removeErr := u.Remove(ctx, others)
	return end, holdIfEnded(cmp.Or(err, removeErr))
}

// holdIfEnded turns the end of an upload into a conflict, which concerns only its file.
func holdIfEnded(err error) error {
	if errors.Is(err, multipart.ErrNoUpload) {
		return conflict("its upload has ended, and will begin again")
	}
	return err
}

// finish composes the file from its parts. After an error, the intact parts stay for the next try.
func (s *Service) finish(ctx context.Context, ref *messages.LinkRef, entry *messages.LinkEntry) error {
	if _, err := s.linked(ctx, ref, entry); err != nil {
		return err
	}
	entry, err := s.importer(ref).entry(ctx, entry)
	if err != nil {
		return err
	}
	policies, err := s.denials(ctx, ref)
	if err != nil {
		return err
	}
	if denied, err := s.isDenied(ctx, ref, policies, entry); err != nil {
		return err
	} else if denied {
		return conflict(changeDenied)
	}
	u := s.upload(ref, entry)
	_, err = u.Complete(ctx, multipart.Completion{
		Path: entry.Path,
		Choose: func(file *messages.FileAttributes, stored multipart.Parts) (multipart.Parts, error) {
			// file has the attributes of the upload's row, which all versions of the path share.
			proto.Reset(file) // the record of a link says nothing about the file
			proto.Merge(file, link.Attributes(u.Tenant, entry))
			parts, err := u.choose(ctx, stored)
			if err != nil {
				return nil, err
			}
			return parts, s.verifyParts(ctx, u, parts)
		},
	})
	if err == nil {
		_ = u.Abort(ctx) // the upload is left only if the catalog had a newer file, and would expire
	}
	return err
}

// choose returns the parts of the file. If one command cannot name them all, it first joins them into larger ones.
func (u upload) choose(ctx context.Context, stored multipart.Parts) (joined multipart.Parts, _ error) {
	chain, _, _ := u.chain(stored)
	switch size, crc := chain.Sum(); {
	// Missing parts can be added, so the stored ones stay. With too many bytes or another checksum it is unknown which
	// part is wrong, so all are discarded.
	case size < u.entry.Row.SizeBytes:
		return nil, conflict("parts of it are missing, and will be sent again")
	case size != u.entry.Row.SizeBytes || crc != u.entry.Row.Crc32C:
		if err := u.Abort(ctx); err != nil {
			return nil, err
		}
		return nil, conflict("its parts are damaged, and will be sent again")
	case len(chain) <= partsPerCompose:
		return chain, nil
	}
	var offset uint64
	for parts := range slices.Chunk(chain, model.MaxRemovedParts) {
		row, err := u.Join(ctx, u.part(offset, 0, 0), parts)
		if err != nil {
			return nil, err
		}
		joined = append(joined, &messages.ListedFile{Path: parts[0].Path, Row: row})
		offset += row.SizeBytes
	}
	// The joined parts cannot be hashed yet. errHashing makes the driver repeat its call.
	if len(u.entry.Row.Digests.GetSha256()) > 0 { // the next call lists the joined parts with their extents
		return nil, errHashing
	}
	return joined, nil
}
