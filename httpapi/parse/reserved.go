package parse

import (
	"context"
	"slices"

	"tiercel/cluster/model"
	"tiercel/httpapi/backend"
	"tiercel/messages"
)

// ListVisible returns a page of a listing, unless its prefix is not readable.
func ListVisible(ctx context.Context, gw backend.Gateway, req *messages.List) (*messages.ListReply, error) {
	if err := CheckReadable(req.Prefix); err != nil {
		return nil, err
	}
	page, err := gw.List(ctx, req)
	if err == nil {
		err = page.GetError().Err("list")
	}
	return page, err
}

// CheckReadable rejects a path or a prefix among the addresses of releases.
func CheckReadable(path string) error {
	if model.InReleasesDir(path) {
		return model.Errorf(model.CodeInvalidArgument, "check path",
			"%s cannot be read by path; read a file of a release at its own path with ?release=NAME", model.ReleasesDir)
	}
	return nil
}

// CheckWritable refuses paths that are reserved.
func CheckWritable(paths ...string) error {
	if slices.ContainsFunc(paths, model.InRecordsDir) {
		return model.Errorf(model.CodeInvalidArgument, "check path",
			"%s is reserved; choose another path", model.RecordsDir)
	}
	return nil
}
