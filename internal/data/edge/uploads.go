package edge

import (
	"context"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// ChangeBucket creates, changes or deletes an S3 bucket.
func (c *Client) ChangeBucket(ctx context.Context, change *messages.ChangeBucket) error {
	for {
		result, err := c.mutate(ctx, "change bucket", &messages.EditVersions{
			Header: &messages.Header{}, Kind: &messages.EditVersions_Bucket{Bucket: change},
		})
		if err != nil || result.Id == 0 {
			return err
		}
	}
}

// ChangeMultipart logs a change of a multipart upload.
func (c *Client) ChangeMultipart(ctx context.Context, m *messages.ChangeMultipart) (*messages.CommandResult, error) {
	return c.mutate(ctx, "change upload", &messages.EditVersions{
		Header: &messages.Header{}, Kind: &messages.EditVersions_Multipart{Multipart: m},
	})
}

// SetXetEntry stores or deletes an entry of the Xet index.
func (c *Client) SetXetEntry(ctx context.Context, set *messages.SetXetEntry) error {
	_, err := c.mutate(ctx, "change index", &messages.EditVersions{
		Header: &messages.Header{}, Kind: &messages.EditVersions_XetEntry{XetEntry: set},
	})
	return err
}

// PartExtents is Extents for a part of an upload.
func (c *Client) PartExtents(
	ctx context.Context, tenant string, part *messages.MultipartRef, row *messages.FileRow,
) ([]*messages.Extent, error) {
	return c.extents(ctx, tenant, part.Label(), part, row)
}

// CheckKey returns an error unless a tenant can encrypt with a key of the keyring. "" is the default key.
func (c *Client) CheckKey(ctx context.Context, tenant, name string) error {
	_, err := c.keyFor(ctx, tenant, model.Encryption{Mode: model.WithNamedKey, KeyName: name})
	return err
}
