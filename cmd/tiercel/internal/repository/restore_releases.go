package repository

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/parse"
	"tiercel/messages"
)

// The plain files of a directory are a copy of its current release, and loaders read whatever they find there. The
// catalog decides on each file separately, so it would add the missing files of a saved release to those of a newer
// one. This file keeps a directory one release:
//
//   - Without Overwrite, a directory that has other content gets no plain files, and its saved release does not become
//     current. The release is still restored, so the operator can activate it.
//   - With Overwrite, the plain files of the replaced release are removed unless the backup has them, too. That loses
//     nothing, because the release keeps them.

// place is a directory of a tenant in the cluster. The path ends in "/".
type place struct{ tenant, path string }

func (p place) key() string { return p.tenant + "\x00" + p.path }

// placesAbove yields the directories that contain a path, from the root down.
func placesAbove(tenant, path string) iter.Seq[place] {
	return func(yield func(place) bool) {
		for i := range len(path) {
			if path[i] == '/' && !yield(place{tenant, path[:i+1]}) {
				return
			}
		}
	}
}

// releasesAt is what the cluster had at a place when the restore first asked.
type releasesAt struct {
	current *api.Release // or nil
	below   []string     // the directories further down that have releases, if complete
	// complete is false if the place has releases itself, or too many below it.
	complete bool
	cleared  bool // removeReplaced has run
}

// maxKnownPlaces limits restoring.places. Entries arrive in the order of their paths, so old places are rarely needed.
const maxKnownPlaces = 4096

// mayMix reports whether the cluster can have other files than those of this restore.
func (r *restoring) mayMix() bool { return !r.whole() || r.o.Overwrite }

// releasesAt asks the cluster, unless the answer for a parent directory rules out releases at the place.
func (r *restoring) releasesAt(ctx context.Context, at place) (*releasesAt, error) {
	if known := r.places[at]; known != nil {
		return known, nil
	}
	for above := range placesAbove(at.tenant, at.path) {
		if known := r.places[above]; known != nil && known.complete && !slices.Contains(known.below, at.path) {
			return &releasesAt{}, nil
		}
	}
	list, err := r.client.InTenant(at.tenant).Releases(ctx, at.path)
	if model.CodeOf(err) == model.CodeInvalidArgument { // no release can be there
		return &releasesAt{}, nil
	} else if err != nil {
		return nil, err
	}
	found := &releasesAt{below: list.Directories}
	// The server leaves the directory itself out of a full page.
	found.complete = len(list.Releases) == 0 && len(list.Directories) < model.MaxListLimit-1
	if i := slices.IndexFunc(list.Releases, func(r api.Release) bool { return r.Current }); i >= 0 {
		found.current = &list.Releases[i]
	}
	if len(r.places) == maxKnownPlaces {
		clear(r.places)
	}
	r.places[at] = found
	return found, nil
}

// otherRelease returns the current release of a place if it differs from the one that was current in the backup, or
// else nil.
func (r *restoring) otherRelease(ctx context.Context, at place) (*api.Release, error) {
	found, err := r.releasesAt(ctx, at)
	if err != nil || found.current == nil {
		return nil, err
	}
	saved := &messages.Release{}
	if r.scratch.get(currentKeys+at.key(), saved) && saved.Digest == found.current.Digest {
		return nil, nil
	}
	return found.current, nil
}

// surveyReleases notes the saved current releases in and above the scope, and the directories in which those would
// meet other plain files. It runs before anything is written.
func (r *restoring) surveyReleases(ctx context.Context) error {
	stems := []string{string(rune(releaseSection))}
	if r.o.Tenant != "" {
		stems[0] += r.o.Tenant + "\x00" + r.o.Prefix + "/"
	}
	if r.o.Into == "" {
		for above := range placesAbove(r.o.Tenant, r.o.Prefix) {
			stems = append(stems, string(rune(releaseSection))+above.key()+"\x00")
		}
	}
	for _, stem := range stems {
		if _, err := r.scan(ctx, stem, func(e *messages.BackupEntry) error {
			if !e.GetRelease().GetCurrent() {
				return nil
			}
			at := place{e.Tenant, r.destinationOf(e.Path)}
			r.scratch.set(currentKeys+at.key(), e.GetRelease())
			if r.o.Overwrite || !r.o.includes(e) {
				return nil
			}
			return r.noteForeignFile(ctx, at)
		}); err != nil {
			return err
		}
	}
	return r.scratch.err()
}

// noteForeignFile looks for a plain file that the backup lacks or has with other content, in a directory without a
// current release.
func (r *restoring) noteForeignFile(ctx context.Context, at place) error {
	found, err := r.releasesAt(ctx, at)
	if err != nil || found.current != nil {
		return err
	}
	loaded := false
	for files, err := range describeAll(ctx, r.client.InTenant(at.tenant), at.path) {
		if err == nil && !loaded {
			loaded = true
			_, err = r.loadPlainFiles(ctx, at)
		}
		if err != nil {
			return err
		}
		for _, f := range files {
			saved := &messages.FileRow{}
			if !r.scratch.get(plainKeys+place{at.tenant, f.Path}.key(), saved) || !hasContentOf(f, saved) {
				r.scratch.set(foreignKeys+at.key(), &messages.BackupEntry{Tenant: at.tenant, Path: f.Path})
				return nil
			}
		}
	}
	return nil
}

// loadPlainFiles notes the saved current files that go to a place in the scope. It reports whether it has seen all.
func (r *restoring) loadPlainFiles(ctx context.Context, at place) (complete bool, _ error) {
	source := at.path
	if r.o.Into != "" {
		source = r.o.Prefix + strings.TrimPrefix(at.path, strings.TrimSuffix(r.o.Into, "/"))
	}
	note := func(e *messages.BackupEntry) error {
		if row := e.GetFile().GetAttributes(); row != nil && !row.Old() && !row.DeleteMarker {
			r.scratch.set(plainKeys+place{e.Tenant, r.destinationOf(e.Path)}.key(), row)
		}
		return nil
	}
	return r.scan(ctx, string(rune(fileSection))+place{at.tenant, source}.key(), note)
}

// describeAll yields the files below a directory, in groups.
func describeAll(ctx context.Context, client *tiercel.Client, dir string) iter.Seq2[[]api.FileDetails, error] {
	return func(yield func([]api.FileDetails, error) bool) {
		var paths []string
		for e, err := range client.List(ctx, dir, "") {
			if err != nil {
				yield(nil, err)
				return
			}
			if paths = append(paths, e.File.Path); len(paths) == model.MaxListLimit {
				if !yield(client.StatMany(ctx, paths)) {
					return
				}
				paths = nil
			}
		}
		if len(paths) > 0 {
			yield(client.StatMany(ctx, paths))
		}
	}
}

// hasContentOf reports whether a file of the cluster has the size and the checksums of a saved one.
func hasContentOf(f api.FileDetails, saved *messages.FileRow) bool {
	if sum := saved.SHA256(); len(sum) > 0 && f.SHA256 != "" && f.SHA256 != fmt.Sprintf("%x", sum) {
		return false
	}
	return uint64(f.SizeBytes) == saved.SizeBytes &&
		bytes.Equal([]byte(f.ChecksumCRC32C), parse.AppendFileChecksum(nil, saved))
}

// obstacle is the reason why a directory gets no plain files.
type obstacle struct {
	place
	release string // the id of its current release, or ""
	text    string
}

// obstacleTo returns the innermost obstacle to a plain file, or the zero value.
func (r *restoring) obstacleTo(ctx context.Context, e *messages.BackupEntry) (found obstacle, _ error) {
	for at := range placesAbove(e.Tenant, e.Path) {
		other, err := r.otherRelease(ctx, at)
		foreign := &messages.BackupEntry{}
		switch {
		case err != nil:
			return obstacle{}, err
		case other != nil:
			found = obstacle{at, other.ID, fmt.Sprintf("%s now has the release %s", at.path, other.Name)}
		case r.scratch.get(foreignKeys+at.key(), foreign):
			found = obstacle{at, "", fmt.Sprintf("%s now has other files, such as %s", at.path, foreign.Path)}
		}
	}
	return found, nil
}

// holdBack counts the needed files that would mix two releases as kept, and returns them.
func (r *restoring) holdBack(ctx context.Context, needed []*item) (held []*item, _ error) {
	var obstacles []obstacle
	blocked := map[obstacle][]*item{}
	for _, it := range needed {
		if !isPlain(it.BackupEntry) {
			continue
		}
		o, err := r.obstacleTo(ctx, it.BackupEntry)
		if err != nil {
			return nil, err
		}
		if o.text == "" {
			continue
		}
		if blocked[o] == nil {
			obstacles = append(obstacles, o)
		}
		blocked[o] = append(blocked[o], it)
	}
	for _, o := range obstacles {
		// A file that exists is needed because its content is lost. Restoring that, or a file of the current release,
		// only repairs the directory.
		client := r.client.InTenant(o.tenant)
		items, err := withoutPresent(ctx, client, blocked[o])
		if err == nil && o.release != "" {
			items, err = withoutPresent(ctx, client.InRelease(o.release), items)
		}
		if err != nil {
			return nil, err
		}
		for _, it := range items {
			r.Kept++
			r.Progress.Moved(int64(it.GetFile().Attributes.SizeBytes))
			r.Progress.Done()
			r.Note("%s is not restored, because %s; restore it with --into, or use 'tiercel release activate'",
				describe(it.BackupEntry), o.text)
		}
		held = append(held, items...)
	}
	return held, nil
}

// withoutPresent returns those of at most batchEntries files that a client does not find with their saved content.
func withoutPresent(ctx context.Context, client *tiercel.Client, items []*item) ([]*item, error) {
	if len(items) == 0 {
		return nil, nil
	}
	var paths []string
	for _, it := range items {
		paths = append(paths, it.Path)
	}
	present, err := describeByPath(ctx, client, paths)
	return slices.DeleteFunc(items, func(it *item) bool {
		f, found := present[it.Path]
		return found && hasContentOf(f, it.GetFile().Attributes)
	}), err
}

func describeByPath(ctx context.Context, client *tiercel.Client, paths []string) (map[string]api.FileDetails, error) {
	files, err := client.StatMany(ctx, paths)
	byPath := map[string]api.FileDetails{}
	for _, f := range files {
		byPath[f.Path] = f
	}
	return byPath, err
}

// makeRoom prepares the directories of some entries that are about to be installed.
func (r *restoring) makeRoom(ctx context.Context, batch []*item) error {
	for _, it := range batch {
		var places []place
		foreign := &messages.BackupEntry{}
		switch at := (place{it.Tenant, it.Path}); {
		case r.o.Overwrite && isPlain(it.BackupEntry):
			places = slices.Collect(placesAbove(it.Tenant, it.Path))
		case !it.GetRelease().GetCurrent():
		case r.o.Overwrite:
			places = []place{at}
		case r.scratch.get(foreignKeys+at.key(), foreign):
			it.GetRelease().Current = false
			r.Kept++
			r.Note("%s does not become the current one, because the directory has other files, such as %s; "+
				"'tiercel release activate' replaces them", describe(it.BackupEntry), foreign.Path)
		}
		for _, at := range places {
			if err := r.removeReplaced(ctx, at); err != nil {
				return err
			}
		}
	}
	return nil
}

// removeReplaced deletes the plain files that are unchanged copies from the release that the restore replaces, unless
// the backup has their paths. It does nothing unless the whole directory is restored.
func (r *restoring) removeReplaced(ctx context.Context, at place) error {
	other, err := r.otherRelease(ctx, at)
	if err != nil || other == nil || r.places[at].cleared {
		return err
	}
	r.places[at].cleared = true
	if !strings.HasPrefix(at.path, strings.TrimSuffix(cmp.Or(r.o.Into, r.o.Prefix), "/")+"/") {
		return nil
	}
	complete, err := r.loadPlainFiles(ctx, at)
	if err != nil || !complete { // a file may be in the lost part of the backup
		return err
	}
	client := r.client.InTenant(at.tenant)
	for released, err := range describeAll(ctx, client.InRelease(other.ID), at.path) {
		if err != nil {
			return err
		}
		released = slices.DeleteFunc(released, func(f api.FileDetails) bool {
			return r.scratch.get(plainKeys+place{at.tenant, f.Path}.key(), nil)
		})
		if err := r.scratch.err(); err != nil { // it would have found nothing
			return err
		}
		if err := r.removeCopies(ctx, client, released); err != nil {
			return err
		}
	}
	return nil
}

// removeCopies deletes the plain files that are equal to some files of a release.
func (r *restoring) removeCopies(ctx context.Context, client *tiercel.Client, released []api.FileDetails) error {
	if len(released) == 0 {
		return nil
	}
	var paths []string
	for _, f := range released {
		paths = append(paths, f.Path)
	}
	plain, err := describeByPath(ctx, client, paths)
	if err != nil {
		return err
	}
	for _, f := range released {
		have, found := plain[f.Path]
		if !found || have.ETag != f.ETag {
			continue
		}
		switch err := client.DeleteIfMatch(ctx, f.Path, have.ETag); model.CodeOf(err) {
		case "":
			r.Removed++
		case model.CodeNotFound, model.CodePreconditionFailed: // a client has changed it meanwhile
		case model.CodeConflict, model.CodePermissionDenied:
			r.Failed++
			r.Note("%s belongs to the replaced release, but cannot be removed: %s", f.Path, tiercel.Message(err))
		default:
			return err
		}
	}
	return nil
}
