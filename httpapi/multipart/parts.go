package multipart

import (
	"context"
	"fmt"

	"golang.org/x/sync/errgroup"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// MetaUpload is the metadata entry that names the upload which made a file. A repeated completion looks for it.
const MetaUpload = model.MetaHidden + "upload"

const deletesAtOnce = 32

// Store lists and deletes files.
type Store interface {
	List(ctx context.Context, req *messages.List) (*messages.ListReply, error)
	Delete(ctx context.Context, tenant, path string, cond *messages.Conditions) (*messages.CommandResult, error)
}

// PartName returns the file name of a part. Names sort as their numbers do.
func PartName(number int32) string { return fmt.Sprintf("%05d", number) }

// Parts are the parts of the upload whose record has the name Upload.
type Parts struct {
	Store          Store
	Tenant, Upload string
}

// Path returns the path of a part.
func (p Parts) Path(number int32) string { return model.PartsDir + p.Upload + "/" + PartName(number) }

// List returns up to most parts with a number above behind, as a quorum sees them.
func (p Parts) List(ctx context.Context, behind int32, most int) (parts []*messages.ListedFile, more bool, err error) {
	after := ""
	if behind > 0 {
		after = p.Path(behind)
	}
	for {
		page, err := p.Store.List(ctx, &messages.List{
			Header: &messages.Header{CheckedOnly: true}, Tenant: p.Tenant, Prefix: model.PartsDir + p.Upload + "/",
			After: after, Limit: uint32(min(most-len(parts), model.MaxListLimit)),
		})
		if err != nil {
			return nil, false, err
		}
		parts = append(parts, page.Files...)
		if page.Next == "" || len(parts) >= most {
			return parts, page.Next != "", nil
		}
		after = page.Next
	}
}

// Record returns the record of the upload as a quorum sees it, or nil if there is none.
func (p Parts) Record(ctx context.Context) (record *messages.FileRow, err error) {
	at := model.UploadsDir + p.Upload
	page, err := p.Store.List(ctx, &messages.List{
		Header: &messages.Header{CheckedOnly: true}, Tenant: p.Tenant, Prefix: at, Limit: 1,
	})
	if files := page.GetFiles(); len(files) > 0 && files[0].Path == at {
		record = files[0].Row
	}
	return record, err
}

// Remove deletes the parts that are left of an upload that has ended. Parts that it misses expire later. Another upload
// may take the same name at any moment, and keeps its parts.
func (p Parts) Remove(ctx context.Context) error {
	parts, _, err := p.List(ctx, 0, model.MaxComposeParts)
	if err != nil || len(parts) == 0 {
		return err
	}
	next, err := p.Record(ctx) // after the listing: an upload that begins later has no part in it
	if err != nil {
		return err
	}
	deletes, failed := errgroup.WithContext(context.WithoutCancel(ctx))
	deletes.SetLimit(deletesAtOnce)
	for _, part := range parts {
		if failed.Err() != nil {
			break
		}
		if next != nil && part.Row.Version > next.Version {
			continue
		}
		deletes.Go(func() error {
			_, err := p.Store.Delete(ctx, p.Tenant, part.Path,
				&messages.Conditions{Versions: []uint64{part.Row.Version}})
			if code := model.CodeOf(err); code != model.CodeNotFound && code != model.CodePreconditionFailed {
				return err
			}
			return nil
		})
	}
	return deletes.Wait()
}
