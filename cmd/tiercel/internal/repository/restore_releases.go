package repository

import (
	"context"
	"fmt"
	"iter"
	"slices"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/catalog/releases"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/httpapi/api"
	"tiercel/httpapi/parse"
	"tiercel/messages"
)

// The plain files of a directory are a copy of its current release, and loaders read whatever they find there. The
// catalog decides on each file separately, so it would add the missing files of a saved release to those of a newer
// one. This file and restore_switch.go keep a directory one release:
//
//   - A directory whose current release is not the saved one gets no plain files, except for those of that release.
//     The saved releases are still restored, so the operator can activate one.
//   - With Overwrite, the restore activates the saved release itself, before it writes plain files. It does so only if
//     that loses no content. It never deletes single files: it cannot know which of them the backup has left out.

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
}

// maxKnownPlaces limits restoring.places. Entries arrive in the order of their paths, so old places are rarely needed.
const maxKnownPlaces = 4096

// mayMix reports whether the cluster can have other files than those of this restore.
func (r *restoring) mayMix() bool { return !r.replacesCluster() || r.opt.Overwrite }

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
	// The list of directories may be cut off at the limit. The server leaves the directory itself out, so a full page
	// can be one short.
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
	saved := &messages.BackupEntry{}
	// Digests are compared, because they depend only on the files. An id also covers the directory, which Into changes.
	if r.scratch.get(currentKeys+at.key(), saved) && saved.GetRelease().GetDigest() == found.current.Digest {
		return nil, nil
	}
	return found.current, nil
}

// releasesStem begins the keys of the releases in the scope, and of their files.
func (r *restoring) releasesStem() string {
	if r.opt.Tenant == "" {
		return string(rune(releaseSection))
	}
	return string(rune(releaseSection)) + r.opt.Tenant + "\x00" + r.opt.Prefix + "/"
}

// bindBranches reserves the addresses of the saved branches. Those from cluster version 30 have no saved binding, so
// the files that they hid would be restored first, and take their addresses.
func (r *restoring) bindBranches(ctx context.Context) error {
	return r.scan(ctx, r.releasesStem(), func(e *messages.BackupEntry) error {
		for _, branch := range e.GetRelease().GetBranches() {
			kind := &messages.BackupEntry_Binding{Binding: releases.BranchBinding(branch)}
			if err := r.add(ctx, &messages.BackupEntry{Tenant: e.Tenant, Path: e.Path, Kind: kind}); err != nil {
				return err
			}
		}
		return nil
	})
}

// surveyReleases notes the saved current releases in and above the scope, and the directories in which those would
// meet other plain files. It runs before anything is written.
func (r *restoring) surveyReleases(ctx context.Context) error {
	stems := []string{r.releasesStem()}
	// A prefix can lie within the directory of a release. With Into, the files go to another place, where the saved
	// releases above the prefix do not apply.
	if r.opt.Into == "" {
		for above := range placesAbove(r.opt.Tenant, r.opt.Prefix) {
			stems = append(stems, string(rune(releaseSection))+above.key()+"\x00")
		}
	}
	for _, stem := range stems {
		if err := r.scan(ctx, stem, func(e *messages.BackupEntry) error {
			if !e.GetRelease().GetCurrent() {
				return nil
			}
			at := place{e.Tenant, r.destinationOf(e.Path)}
			r.scratch.set(currentKeys+at.key(), e)
			// A release above the scope is not restored, so it is only noted. With Overwrite, other plain files are no
			// obstacle.
			if r.opt.Overwrite || !r.opt.includes(e) {
				return nil
			}
			return r.noteForeignFile(ctx, at, e.Path)
		}); err != nil {
			return err
		}
	}
	return r.scratch.err()
}

// noteForeignFile looks for a plain file that the backup lacks or has with other content, in a directory without a
// current release. source is the directory in the backup.
func (r *restoring) noteForeignFile(ctx context.Context, at place, source string) error {
	found, err := r.releasesAt(ctx, at)
	// If there is a current release, otherRelease compares that instead of the single files.
	if err != nil || found.current != nil {
		return err
	}
	loaded := false
	for files, err := range describeAll(ctx, r.client.InTenant(at.tenant), at.path) {
		// The saved files are loaded only once the directory is known to have any file.
		if err == nil && !loaded {
			loaded = true
			err = r.loadPlainFiles(ctx, place{at.tenant, source})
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

// loadPlainFiles notes the current files of a saved directory under their destinations.
func (r *restoring) loadPlainFiles(ctx context.Context, source place) error {
	return r.scan(ctx, string(rune(fileSection))+source.key(), func(e *messages.BackupEntry) error {
		if isPlain(e) {
			r.scratch.set(plainKeys+place{e.Tenant, r.destinationOf(e.Path)}.key(), e.GetFile().Attributes)
		}
		return nil
	})
}

// describeAll yields the files below a directory in groups, without S3's directory markers.
func describeAll(ctx context.Context, client *tiercel.Client, dir string) iter.Seq2[[]api.FileDetails, error] {
	return func(yield func([]api.FileDetails, error) bool) {
		var paths []string
		for e, err := range client.List(ctx, dir, "") {
			if err != nil {
				yield(nil, err)
				return
			}
			if !release.IsMarker(e.File.Path) {
				paths = append(paths, e.File.Path)
			}
			if len(paths) == model.MaxListLimit {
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
	// Either side may lack a SHA-256. The size and the checksum then decide alone.
	if sum := saved.SHA256(); len(sum) > 0 && f.SHA256 != "" && f.SHA256 != fmt.Sprintf("%x", sum) {
		return false
	}
	return uint64(f.SizeBytes) == saved.SizeBytes &&
		f.ChecksumCRC32C == string(parse.AppendFileChecksum(nil, saved))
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

// holdBack counts the needed files that would mix two releases as kept.
func (r *restoring) holdBack(ctx context.Context, needed []*item) error {
	var obstacles []obstacle
	blocked := map[obstacle][]*item{}
	for _, it := range needed {
		// An operator who names one file and gives --overwrite gets it, whatever its directory holds.
		if !isPlain(it.BackupEntry) || (r.opt.Overwrite && it.namedByOperator) {
			continue
		}
		o, err := r.obstacleTo(ctx, it.BackupEntry)
		if err != nil {
			return err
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
			return err
		}
		for _, it := range items {
			it.counted = true
			r.Kept++
			r.Progress.Moved(int64(it.GetFile().Attributes.SizeBytes))
			r.Progress.Done()
			r.Note("%s is not restored, because %s; activate its release, restore it elsewhere with --into, or "+
				"name only this file with --prefix and add --overwrite",
				describe(it.BackupEntry), o.text)
		}
	}
	return nil
}

// withoutPresent returns those of at most maxBatchEntries files that a client does not find with their saved content.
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
