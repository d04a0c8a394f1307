package transfer

import (
	"cmp"
	"context"
	"encoding/json"
	"iter"
	"maps"
	"slices"
	"strings"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

// Past chooses old versions: those that were current at a moment, or one version of one file. The zero value means the
// current files.
type Past struct {
	At      api.Timestamp
	Version uint64
}

// file returns the chosen version of the file at a path. It returns nil if the path was no file at the moment.
func (p Past) file(ctx context.Context, c *tiercel.Client, path string) (*api.File, error) {
	for v, err := range versionsOfFile(ctx, c, path, p.At) {
		switch {
		case err != nil:
			return nil, err
		case v.Version == p.Version && v.DeleteMarker:
			return nil, model.Errorf(model.CodeNotFound, "look up "+path,
				"version %d is a delete marker and has no content", p.Version)
		// With a time, the listing has only the version that was current then.
		case p.At != "" || v.Version == p.Version:
			return &v.File, nil
		}
	}
	if p.Version != 0 {
		// After a change of tier, lists of files show a newer number than the history. The server knows both.
		if info, err := c.HeadVersion(ctx, path, p.Version); model.CodeOf(err) != model.CodeNotFound {
			return &api.File{Path: path, SizeBytes: info.SizeBytes, Version: p.Version, ETag: info.ETag}, err
		}
		return nil, model.Errorf(model.CodeNotFound, "look up "+path,
			"there is no version %d; 'tiercel versioning ls %s' lists those that are kept", p.Version, path)
	}
	return nil, nil
}

// versionsOfFile yields the versions of exactly one path. If the path is a directory with a separate versioning rule, a
// conflict from reading the parent directory at that time is ignored.
func versionsOfFile(
	ctx context.Context, c *tiercel.Client, path string, at api.Timestamp,
) iter.Seq2[api.FileVersion, error] {
	return func(yield func(api.FileVersion, error) bool) {
		if strings.HasSuffix(path, "/") {
			return
		}
		for v, err := range c.Versions(ctx, path, at) {
			if (model.CodeOf(err) == model.CodeConflict && hasRule(ctx, c, path+"/")) || !yield(v, err) {
				return
			}
		}
	}
}

func hasRule(ctx context.Context, c *tiercel.Client, dir string) bool {
	list, _ := c.Versioning(ctx) // after an error the caller reports its own
	return slices.ContainsFunc(list.Rules, func(rule api.VersioningRule) bool { return rule.Prefix == dir })
}

// Versions yields the versions of the file at a path, and then of the files below it. See tiercel.Client.Versions.
func Versions(ctx context.Context, c *tiercel.Client, path string, at api.Timestamp) iter.Seq2[api.FileVersion, error] {
	return func(yield func(api.FileVersion, error) bool) {
		if err := checkRemote(path, model.CheckStoredPath); err != nil {
			yield(api.FileVersion{}, err)
			return
		}
		for v, err := range versionsOfFile(ctx, c, path, at) {
			if !yield(v, err) || err != nil {
				return
			}
		}
		c.Versions(ctx, strings.TrimSuffix(path, "/")+"/", at)(yield)
	}
}

func nothingThen(op, path string) error {
	return model.Errorf(model.CodeNotFound, op+" "+path,
		"at that moment there was no file of this name, and none below it, in this tenant; "+
			"'tiercel versioning ls %s' shows the history", path)
}

// past fetches an old version of a file, or a directory as it was at one moment.
func (g *getter) past(ctx context.Context, source, dst string) error {
	file, err := g.o.Past.file(ctx, g.c, source)
	switch {
	case err != nil:
		return err
	case file == nil:
		return g.tree(ctx, source, dst)
	}
	return g.single(ctx, *file, dst)
}

// version returns the version to ask for, or 0 for whichever is current.
func (g *getter) version(file api.File) uint64 {
	if g.o.Past == (Past{}) {
		return 0
	}
	return file.Version
}

// list yields the files to fetch below a prefix.
func (g *getter) list(ctx context.Context, prefix string) iter.Seq2[tiercel.Entry, error] {
	if g.o.Past.At == "" {
		return g.c.List(ctx, prefix, "")
	}
	return func(yield func(tiercel.Entry, error) bool) {
		g.c.Versions(ctx, prefix, g.o.Past.At)(func(v api.FileVersion, err error) bool {
			return yield(tiercel.Entry{File: v.File}, err)
		})
	}
}

// PlanRollback returns the steps that bring a file or directory back to a past state: the version to restore for each
// file that has changed, and version 0 for each file that was added since and is to be deleted.
func PlanRollback(ctx context.Context, c *tiercel.Client, path string, to Past) (steps []api.VersionRef, err error) {
	if to.Version != 0 {
		_, err := to.file(ctx, c, path)
		return []api.VersionRef{{Path: path, Version: to.Version}}, err
	}
	then := map[string]uint64{}
	for v, err := range Versions(ctx, c, path, to.At) {
		if err != nil {
			return nil, err
		}
		then[v.Path] = v.Version
	}
	if len(then) == 0 { // more likely a wrong time than a wish to delete everything
		return nil, nothingThen("roll back", path)
	}
	for v, err := range Versions(ctx, c, path, tiercel.Now) {
		switch version, was := then[v.Path]; {
		case err != nil:
			return nil, err
		// The file was added since. The file that the user has named is never deleted.
		case !was && v.Path != path:
			then[v.Path] = 0
		// The file is unchanged, or an earlier rollback has restored it already.
		case was && (version == v.Version || version == v.RestoredFrom):
			delete(then, v.Path)
		}
	}
	for _, path := range slices.Sorted(maps.Keys(then)) {
		steps = append(steps, api.VersionRef{Path: path, Version: then[path]})
	}
	// A file that was stored last, to say that the others are complete, is restored last.
	slices.SortStableFunc(steps, func(a, b api.VersionRef) int { return cmp.Compare(a.Version, b.Version) })
	return steps, nil
}

// maxRollbackBytes keeps the JSON of one request below the server's limit.
const maxRollbackBytes = 60 << 10

// Rollback carries out the steps of PlanRollback in order, with as few requests as possible. It returns how many steps
// are known to be done.
func Rollback(ctx context.Context, c *tiercel.Client, steps []api.VersionRef) (done int, err error) {
	for most := model.MaxRollbackSteps; done < len(steps); {
		end := done
		for size := 0; end < min(len(steps), done+most); end++ {
			text, _ := json.Marshal(steps[end]) // a string and a number
			size += len(text) + 1
			if size > maxRollbackBytes {
				break
			}
		}
		switch err := c.Rollback(ctx, steps[done:end]); {
		case err == nil:
			done = end
		case model.CodeOf(err) == model.CodeTooLarge && end-done > 1:
			// Repeat with half as many steps, also in the requests that follow.
			most = (end - done) / 2
		default:
			return done, err
		}
	}
	return done, nil
}
