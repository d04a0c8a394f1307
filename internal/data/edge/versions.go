package edge

import (
	"context"

	"tiercel/messages"
)

// StatVersion is Stat for one version of a file, current or old. The id 0 means the current version. A delete marker is
// not_found, with model.DetailDeleteMarker.
func (c *Client) StatVersion(
	ctx context.Context, tenant, path string, id uint64, withVolumes bool,
) (*messages.StatReply, error) {
	return c.stat(ctx, &messages.Stat{
		Header: &messages.Header{}, Tenant: tenant, Path: path, VersionId: id, WithVolumes: withVolumes,
	})
}

// SetVersioning creates, changes or removes the versioning rule of a directory.
func (c *Client) SetVersioning(ctx context.Context, rule *messages.SetVersioning) error {
	_, err := c.mutate(ctx, "set versioning", &messages.EditVersions{
		Header: &messages.Header{}, Kind: &messages.EditVersions_Rule{Rule: rule},
	})
	return err
}

// ChangeVersion deletes, restores or labels one version of a file. It returns not_found if there is no such version.
func (c *Client) ChangeVersion(ctx context.Context, change *messages.ChangeVersion) (*messages.CommandResult, error) {
	return c.mutate(ctx, "change version", &messages.EditVersions{
		Header: &messages.Header{}, Kind: &messages.EditVersions_Version{Version: change},
	})
}

// ChangeRelease logs a change of a directory's releases. internal/data/releases describes the actions.
func (c *Client) ChangeRelease(ctx context.Context, change *messages.ChangeRelease) (*messages.CommandResult, error) {
	return c.mutate(ctx, "change release", &messages.EditVersions{
		Header: &messages.Header{}, Kind: &messages.EditVersions_Release{Release: change},
	})
}

// MoveDirectory renames all files below a directory in one log entry.
func (c *Client) MoveDirectory(ctx context.Context, move *messages.MoveDirectory) (*messages.CommandResult, error) {
	return c.mutate(ctx, "move directory", &messages.EditVersions{
		Header: &messages.Header{}, Kind: &messages.EditVersions_MoveDirectory{MoveDirectory: move},
	})
}
