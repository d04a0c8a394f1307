package files

import (
	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
)

// chosenRelease returns the value of --release. Without that flag, it returns the address with which path begins and
// the id of its release, if there is one.
func chosenRelease(c *cli.Call, path string) (release string, address *tiercel.Address, err error) {
	if release, err = releaseFlag(c); release != "" || err != nil {
		return release, nil, err
	}
	if address, err = c.Conn.AddressOf(c.Context(), path); address != nil {
		release = address.Release.ID
	}
	return release, address, err
}

// rejectAddress returns an error if a target is at the address of a release, which would hide the new files.
func rejectAddress(c *cli.Call, target string) error {
	address, err := c.Conn.AddressOf(c.Context(), target)
	switch {
	case address != nil:
		return model.Errorf(model.CodeConflict, "write "+target,
			"%s is a release, which is read-only; publish a new one with: tiercel put DIR/ %s --release NAME",
			address.Root, address.Release.Directory)
	case model.CodeOf(err) == model.CodePermissionDenied: // a token may write where it cannot read
		return nil
	}
	return err
}

// rejectSourceAddress returns an error if the source of a copy is at the address of a release. The copy would read the
// plain files there, which are no part of the release.
func rejectSourceAddress(c *cli.Call, source string) error {
	address, err := c.Conn.AddressOf(c.Context(), source)
	if address != nil {
		return model.Errorf(model.CodeInvalidArgument, "copy "+source,
			"%s is a release; fetch it with 'tiercel get', or copy it with an S3 tool", address.Root)
	}
	return err
}
