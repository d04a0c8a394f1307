package files

import (
	"math"
	"slices"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/access"
	"tiercel/cluster/mirroring"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/render"
	"tiercel/httpapi/request"
	"tiercel/internal/data/pending"
	"tiercel/internal/data/releases"
	"tiercel/messages"
)

// Releases returns the service for the releases of the request's tenant.
func Releases(c *request.Call) releases.Service {
	return releases.Service{
		Store: c.Env.Gateway, Tenant: c.Tenant(), Turns: c.Env.ReleaseTurns, StepTimeout: c.Env.Config.RequestTimeout,
		HashTurns: c.Env.ScanTurns, Hashes: &c.Env.Hashes,
		AllowListed: func(dir string) bool { return c.Env.Config.Mirror.Allows(c.Tenant(), mirroring.RepoAt(dir)) },
		MayDelete:   func(dir string) bool { return c.May(access.Destroy, access.Tree, dir) },
		IsAdmin:     func() bool { return access.Holds(c.Who, model.ActionAdmin) },
	}
}

func describeRelease(r *messages.Release) api.Release {
	return api.Release{
		Directory: r.GetDirectory(), Name: r.GetName(), ID: r.GetId(), Label: releases.Label(r),
		CreatedAt: render.OptionalTimestamp(r.GetCreatedUnixMs()), Files: int64(r.GetFiles()),
		SizeBytes: int64(r.GetSizeBytes()), Digest: r.GetDigest(), Current: r.GetCurrent(), Keep: r.GetKeep(),
		Message: r.GetMessage(), Author: r.GetAuthor(), Tags: r.GetTags(),
		Parent: r.GetParent(), Branches: r.GetBranches(), Warning: releases.Warning(r),
		UpstreamFiles: int64(r.GetUpstreamFiles()),
	}
}

// answerRelease answers with a release if err is nil. It returns err.
func answerRelease(c *request.Call, status int, r *messages.Release, err error) error {
	if err != nil {
		return err
	}
	shown := describeRelease(r)
	if !mayReadAll(c, shown.Directory) {
		shown.Digest = "" // it would confirm a guess of the content
		shown.Message = ""
		shown.Author = ""
		shown.Parent = ""
		shown.Tags = nil
		shown.Branches = nil
	}
	return c.AnswerValueAs(status, shown)
}

// requiredText returns a string field that must not be empty.
func requiredText(f *parse.Fields, key string) string {
	text := f.Text(key)
	f.Require(text != "", "the field %q is required", key)
	return text
}

// optionalText returns a string field that is absent or not empty. An empty value may come from an unset variable in a
// script, and must not silently turn the option off.
func optionalText(f *parse.Fields, key string) string {
	f.Require(!f.Has(key) || f.Text(key) != "", "the field %q is empty; give it a value, or omit it", key)
	return f.Text(key)
}

// requireParams returns an error unless the query has a value for each key.
func requireParams(c *request.Call, keys ...string) error {
	for _, key := range keys {
		if c.Params[key] == "" {
			return parse.BadQuery("the query parameter %q is required", key)
		}
	}
	return nil
}

// ifCurrent returns the condition of a change, or nil if there is none. An empty one is a condition, too.
func ifCurrent(f *parse.Fields) *string {
	if !f.Has("if_current") {
		return nil
	}
	return new(f.Text("if_current"))
}

// Publish answers POST /releases: 201 with the release, also for a repeat, or 202 with its progress.
func Publish(c *request.Call) error {
	text, err := c.ReadJSON()
	if err != nil {
		return err
	}
	f := parse.FieldsOf(parse.DecodeJSON(text, parse.FieldsWithList("tags",
		"directory", "name", "from", "expect_files", "if_current", "keep", "message", "inactive", "move",
		"expect_digest", "branch", "progress")))
	p := releases.Publication{
		Directory: requiredText(f, "directory"), Name: requiredText(f, "name"), From: f.Text("from"),
		IfCurrent: ifCurrent(f), Keep: f.Flag("keep"), Inactive: f.Flag("inactive"),
		Message: f.Text("message"), Author: c.Who.Name,
		Tags: f.Texts("tags"), Move: f.Flag("move"),
		ExpectDigest: optionalText(f, "expect_digest"), Branch: optionalText(f, "branch"),
	}
	reports := f.Flag("progress")
	f.Require(p.From != "" || !f.Has("from"), `the field "from" is empty; omit it to publish the present content`)
	if f.Has("expect_files") {
		p.ExpectFiles = new(f.Count("expect_files"))
	}
	if f.Err != nil {
		return f.Err
	}
	err = authorizePublish(c, model.AsDirectory(p.Directory), model.AsDirectory(p.From), p.ExpectDigest)
	if err != nil {
		return err
	}
	if p.Move { // a new tag needs only the right to publish
		if err := c.Authorize(access.Destroy, access.Tree, model.AsDirectory(p.Directory)); err != nil {
			return err
		}
	}
	// A publish first computes missing SHA-256s, which can take long. Hash works on them for a few seconds, and the
	// client repeats the request after each 202.
	if reports {
		// After an error, the publish names its cause, such as a lost file.
		if hashing, err := Releases(c).Hash(c.BaseContext(), p.Directory, p.From); err == nil && !hashing.Done() {
			return c.AnswerValueAs(fasthttp.StatusAccepted,
				api.HashProgress{HashedBytes: int64(hashing.HashedBytes), TotalBytes: int64(hashing.TotalBytes)})
		}
	}
	r, err := Releases(c).Publish(c.BaseContext(), p)
	return answerRelease(c, fasthttp.StatusCreated, r, err)
}

// authorizePublish checks the directory of a new release, and its source, whose files the release takes away.
func authorizePublish(c *request.Call, dir, from, digest string) error {
	// Without a source, the release is made of the present files, and the directory stays as it is.
	if from == "" {
		return c.Authorize(access.Publish, access.Tree, dir)
	}
	taking := access.MoveFrom
	storing := access.PublishFrom
	// The files of the directory itself, or of one of its staging areas, need no right to move them.
	if model.Destination(from) == dir {
		taking = access.Activate
		storing = access.Activate
	}
	if err := c.Authorize(storing, access.Tree, dir); err != nil {
		return err
	}
	if err := c.Authorize(taking, access.Tree, from); err != nil {
		return err
	}
	// A caller who publishes another principal's staging area must name the content that was reviewed.
	if digest == "" && model.StagingOf(from) != "" && !access.OwnsStaging(c.Who, from) {
		return model.Errorf(model.CodePermissionDenied, "publish",
			"the owner of this staging area can still change it; approve its content with expect_digest")
	}
	if taking == access.MoveFrom {
		return checkMove(c, from, dir)
	}
	return nil
}

// Activate answers POST /releases/activate with the release.
func Activate(c *request.Call) error {
	f := c.ReadObject("directory", "name", "if_current")
	dir := requiredText(f, "directory")
	name := requiredText(f, "name")
	condition := ifCurrent(f)
	if f.Err != nil {
		return f.Err
	}
	if err := c.Authorize(access.Activate, access.Tree, model.AsDirectory(dir)); err != nil {
		return err
	}
	r, err := Releases(c).Activate(c.BaseContext(), dir, name, condition)
	return answerRelease(c, fasthttp.StatusOK, r, err)
}

// KeepRelease answers POST /releases/keep with the release.
func KeepRelease(c *request.Call) error {
	f := c.ReadObject("directory", "name", "keep")
	dir := requiredText(f, "directory")
	name := requiredText(f, "name")
	keep := f.Flag("keep")
	f.Require(f.Has("keep"), `the field "keep" is required: true or false`)
	if f.Err != nil {
		return f.Err
	}
	if err := c.Authorize(access.Publish, access.Tree, model.AsDirectory(dir)); err != nil {
		return err
	}
	if !keep { // a rule may then delete it
		if err := c.Authorize(access.Destroy, access.Tree, model.AsDirectory(dir)); err != nil {
			return err
		}
	}
	r, err := Releases(c).SetKeep(c.Context(), dir, name, keep)
	return answerRelease(c, fasthttp.StatusOK, r, err)
}

// ListReleases answers GET /releases?directory=, newest first.
func ListReleases(c *request.Call) error {
	if err := requireParams(c, "directory"); err != nil {
		return err
	}
	dir := c.Params["directory"]
	out := api.ReleaseList{Releases: []api.Release{}}
	if address, err := parse.HasFlag(c.Query, "address"); err != nil {
		return err
	} else if address {
		return resolveAddress(c, dir)
	}
	if err := authorizeReader(c, model.AsDirectory(dir)); err != nil {
		return err
	}
	// Releases describe the whole directory, so a caller who may read only a part of it is shown none.
	if tree := model.AsDirectory(dir); dir != "/" && c.May(access.Inspect, access.Tree, tree) {
		// An empty list would claim that there are no releases.
		if err := c.Authorize(access.List, access.Tree, tree); err != nil {
			return err
		}
		all, err := Releases(c).List(c.Context(), dir)
		if err != nil {
			return err
		}
		for _, r := range all {
			shown := describeRelease(r)
			if !mayReadAll(c, tree) {
				shown.Digest = "" // it would confirm a guess of a file that a policy denies
			}
			out.Releases = append(out.Releases, shown)
		}
	}
	// Show the directories below it that have releases instead.
	if len(out.Releases) == 0 {
		var err error
		if out.Directories, err = Releases(c).Directories(c.Context(), dir); err != nil {
			return err
		}
		out.Directories = slices.DeleteFunc(out.Directories, func(d string) bool {
			return !visible(c, d) || deniedByPolicy(c, access.List, access.Tree, d)
		})
	}
	return c.AnswerValue(out)
}

// DeleteRelease answers DELETE /releases?directory=&name=: 204.
func DeleteRelease(c *request.Call) error {
	if err := requireParams(c, "directory", "name"); err != nil {
		return err
	}
	if c.Params["name"] == model.LatestRelease { // a retry could delete a release that was published meanwhile
		return parse.BadQuery("delete a release by its name, not as %q; GET /releases lists them", model.LatestRelease)
	}
	if err := c.Authorize(access.Destroy, access.Tree, model.AsDirectory(c.Params["directory"])); err != nil {
		return err
	}
	return c.AnswerEmpty(Releases(c).Delete(c.Context(), c.Params["directory"], c.Params["name"]))
}

// DiffReleases answers GET /releases/diff?directory=&from=&to=.
func DiffReleases(c *request.Call) error {
	if err := requireParams(c, "directory", "from", "to"); err != nil {
		return err
	}
	if err := c.Authorize(access.List, access.Tree, model.AsDirectory(c.Params["directory"])); err != nil {
		return err
	}
	d, err := Releases(c).Diff(c.Context(), c.Params["directory"], c.Params["from"], c.Params["to"])
	if err != nil {
		return err
	}
	out := api.ReleaseDiff{From: d.From.Name, To: d.To.Name, Changes: []api.ReleaseChange{}}
	for _, e := range d.Changes {
		out.Changes = append(out.Changes,
			api.ReleaseChange{Path: e.Path, Change: e.Kind, SizeBytes: int64(e.SizeBytes)})
	}
	return c.AnswerValue(out)
}

// Stage answers POST /releases/staging: 201 with the path of a managed staging directory.
func Stage(c *request.Call) error {
	text, err := c.ReadJSON()
	if err != nil {
		return err
	}
	f := parse.FieldsOf(parse.DecodeJSON(text,
		parse.FieldsWithList("writers", "directory", "name", "branch", "if_current", "key")))
	writers := access.StagingWriters(c.Who, f.Texts("writers"))
	key := f.Text("key")
	dir := requiredText(f, "directory")
	name := ""
	branch := optionalText(f, "branch")
	condition := ifCurrent(f)
	if f.Has("name") || branch != "" || condition != nil {
		name = requiredText(f, "name")
	}
	if f.Err != nil {
		return f.Err
	}
	if err := c.Authorize(access.Stage, access.Tree, model.AsDirectory(dir)); err != nil {
		return err
	}
	// With a name, StageFor reports whether the publish would fail, so the caller needs the right to publish.
	if name != "" {
		if err := c.Authorize(access.Activate, access.Tree, model.AsDirectory(dir)); err != nil {
			return err
		}
	}
	path, err := Releases(c).StageFor(c.Context(),
		releases.Publication{Directory: dir, Name: name, Branch: branch, IfCurrent: condition}, writers, key)
	if err != nil {
		return err
	}
	return c.AnswerValueAs(fasthttp.StatusCreated, api.Staging{Path: path})
}

// ListStagings answers GET /releases/staging.
func ListStagings(c *request.Call) error {
	if err := c.DecideEach(); err != nil {
		return err
	}
	areas, err := Releases(c).Stagings(c.Context())
	if err != nil {
		return err
	}
	areas = slices.DeleteFunc(areas, func(area string) bool {
		// An index area is a cache of the hub, and belongs to no upload.
		return pending.IsIndexArea(area) || !c.May(access.Stage, access.Tree, area)
	})
	return c.AnswerValue(api.StagingList{Paths: append([]string{}, areas...)})
}

// Discard answers DELETE /releases/staging?path=: 204.
func Discard(c *request.Call) error {
	if err := requireParams(c, "path"); err != nil {
		return err
	}
	if err := c.Authorize(access.Stage, access.Tree, model.AsDirectory(c.Params["path"])); err != nil {
		return err
	}
	return c.AnswerEmpty(Releases(c).Discard(c.Context(), c.Params["path"]))
}

// Lease answers POST /releases/leases with a new or renewed lease.
func Lease(c *request.Call) error {
	f := c.ReadObject("directory", "name", "lease", "seconds")
	dir := requiredText(f, "directory")
	ref := requiredText(f, "name")
	renew := f.Text("lease")
	seconds := uint32(min(f.Count("seconds"), math.MaxUint32))
	if f.Err != nil {
		return f.Err
	}
	if err := authorizeReader(c, model.AsDirectory(dir)); err != nil {
		return err
	}
	if err := c.AdmitLease(); err != nil {
		return err
	}
	ctx := c.Context()
	service := Releases(c)
	found, err := service.Resolve(ctx, model.AsDirectory(dir), ref) // dir may be a path in the release
	if err != nil {
		return err
	}
	lease, err := service.Lease(ctx, found.Directory, ref, renew, seconds)
	if err != nil {
		return err
	}
	r := describeToReader(c, lease.Release)
	return c.AnswerValue(api.Lease{Lease: lease.ID, Seconds: uint64(lease.Seconds), Release: r})
}

// describeToReader describes a release to a caller who may read at least a part of it.
// Unlike answerRelease, it also hides the number and the size of the files from a caller who may not read them all.
func describeToReader(c *request.Call, release *messages.Release) api.Release {
	r := describeRelease(release)
	if !mayReadAll(c, r.Directory) { // the sums include files that the caller may not read
		r.Files = 0
		r.UpstreamFiles = 0
		r.SizeBytes = 0
		r.Digest = ""
		r.Message = ""
		r.Author = ""
		r.Parent = ""
		r.Tags = nil
		r.Branches = nil
	}
	return r
}

// EndLease answers DELETE /releases/leases?directory=&id=&lease=: 204.
func EndLease(c *request.Call) error {
	if err := requireParams(c, "directory", "id", "lease"); err != nil {
		return err
	}
	if err := c.Authorize(access.Inspect, access.Somewhere, model.AsDirectory(c.Params["directory"])); err != nil {
		return err
	}
	if err := c.AdmitLease(); err != nil {
		return err
	}
	return c.AnswerEmpty(Releases(c).EndLease(c.Context(), c.Params["directory"], c.Params["id"], c.Params["lease"]))
}
