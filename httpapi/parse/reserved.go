package parse

import (
	"context"
	"slices"
	"strings"
	"unicode/utf8"

	"tiercel/cluster/model"
	"tiercel/httpapi/backend"
	"tiercel/messages"
)

// ListVisible returns a page of files. It leaves out model.RecordsDir unless the prefix is within it, so that a client
// that copies or removes a whole tenant meets only files that it may write. It always leaves out model.ReleasesDir. It
// may advance req.
func ListVisible(ctx context.Context, gw backend.Gateway, req *messages.List) (*messages.ListReply, error) {
	if err := CheckReadable(req.Prefix); err != nil {
		return nil, err
	}
	dir := model.RecordsDir
	if model.InRecordsDir(req.Prefix) {
		dir = model.ReleasesDir
	}
	page, err := gw.List(ctx, req)
	if err == nil {
		err = page.GetError().Err("list")
	}
	if err != nil || !strings.HasPrefix(dir, req.Prefix) {
		return page, err
	}
	inDir := func(path string) bool { return strings.HasPrefix(path, dir) }
	isRecord := func(f *messages.ListedFile) bool { return inDir(f.Path) }
	visible := &messages.ListReply{
		Files:    slices.DeleteFunc(slices.Clone(page.Files), isRecord),
		Prefixes: slices.DeleteFunc(slices.Clone(page.Prefixes), inDir),
		Next:     page.Next, NextVersion: page.NextVersion,
		AtUnixUs: page.AtUnixUs, Rules: page.Rules, Unchecked: page.Unchecked,
	}
	hidden := len(page.Files) + len(page.Prefixes) - len(visible.Files) - len(visible.Prefixes)
	if hidden == 0 || page.Next == "" {
		return visible, nil
	}
	// Fill the page with the entries after the directory.
	req.After, req.Limit = max(page.Next, dir+string(utf8.MaxRune)), uint32(hidden)
	req.AfterVersion, req.AtUnixUs = page.NextVersion, page.AtUnixUs
	rest, err := ListVisible(ctx, gw, req)
	if err != nil {
		return nil, err
	}
	visible.Files, visible.Prefixes = append(visible.Files, rest.Files...), append(visible.Prefixes, rest.Prefixes...)
	visible.Next, visible.NextVersion, visible.Unchecked = rest.Next, rest.NextVersion, page.Unchecked || rest.Unchecked
	return visible, nil
}

// CheckReadable rejects a path or a prefix among the stored rows of releases.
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
