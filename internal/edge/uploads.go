package edge

import (
	"context"

	"tiercel/messages"
)

// ChangeBucket creates, changes or deletes an S3 bucket.
func (c *Client) ChangeBucket(ctx context.Context, change *messages.ChangeBucket) error {
	_, err := c.mutate(ctx, "change bucket", &messages.EditVersions{
		Header: &messages.Header{}, Kind: &messages.EditVersions_Bucket{Bucket: change},
	})
	return err
}
