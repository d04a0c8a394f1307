package files

import (
	"cmp"
	"strings"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/render"
	"tiercel/httpapi/request"
	"tiercel/internal/trust/permit"
	"tiercel/messages"
)

// Delete answers DELETE /files/{path}: 204.
func Delete(c *request.Call) error {
	tenant, path, err := c.FilePath(model.CheckStoredPath)
	if err != nil {
		return err
	}
	cond, err := ReadWriteConditions(&c.Headers, false)
	if err != nil {
		return err
	}
	ctx := c.Context()
	if version, given := c.Params["version"]; given {
		return deleteVersion(c, ctx, tenant, path, version)
	}
	if _, given := c.Params[request.ParamBypass]; given {
		return parse.BadQuery("%s goes with version; a delete without it keeps the locked version", request.ParamBypass)
	}
	if err := c.Authorize(access.Delete, access.File, path); err != nil {
		return err
	}
	if err := cond.ResolveDate(ctx, c, path); err != nil {
		return err
	}
	result, err := c.Env.Gateway.Delete(ctx, tenant, path, cond.Message())
	if err == nil {
		err = result.Err("delete")
	}
	return c.AnswerEmpty(err)
}

// relocation is the body of a move or a copy.
type relocation struct {
	from, to  string
	overwrite bool
	source    permit.Permit
}

// readRelocation reads and authorizes a move or a copy. source is what it does with its source.
func readRelocation(c *request.Call, f *parse.Fields, source *access.Operation) (r relocation, err error) {
	// The source may have one of the longer paths that S3 can store. A new path has the usual limit.
	r.from = f.Path("from", model.CheckStoredPath)
	r.to = f.Path("to", model.CheckPath)
	// CheckWritable is not about rights: it rejects the paths that are reserved for the cluster's own records.
	f.Check(parse.CheckWritable(r.from, r.to))
	if r.overwrite = f.Flag("overwrite"); f.Err != nil {
		return r, f.Err
	}
	if r.source, err = c.Permit(source, access.File, r.from); err != nil {
		return r, err
	}
	return r, c.Authorize(access.CopyTo, access.File, r.to)
}

// Move answers POST /move: 200 with {from, path, version, modified_at}, or for a directory {from, to, files}.
func Move(c *request.Call) error {
	f := c.ReadObject("from", "to", "overwrite")
	if strings.HasSuffix(f.Text("from"), "/") {
		return moveDirectory(c, f)
	}
	r, err := readRelocation(c, f, access.MoveFrom)
	if err == nil {
		err = checkMove(c, r.from, r.to)
	}
	if err != nil {
		return err
	}
	result, err := r.source.MoveTo(c.Context(), c.Env.Gateway, r.from, r.to, r.overwrite)
	if err == nil {
		err = result.Err("move")
	}
	if err != nil {
		return err
	}
	return c.AnswerValue(api.Moved{
		From: r.from, Path: r.to, Version: result.GetVersion(),
		ModifiedAt: render.OptionalTimestamp(result.GetModifiedUnixMs()),
	})
}

func moveDirectory(c *request.Call, f *parse.Fields) error {
	from := f.Text("from")
	to := f.Text("to")
	overwrite := f.Flag("overwrite")
	f.Require(strings.HasSuffix(to, "/"), `"from" ends in "/" and is a directory, so "to" must end in "/" too`)
	if f.Err != nil {
		return f.Err
	}
	if err := c.Authorize(access.MoveFrom, access.Tree, from); err != nil {
		return err
	}
	if err := c.Authorize(access.CopyTo, access.Tree, to); err != nil {
		return err
	}
	if err := checkMove(c, from, to); err != nil {
		return err
	}
	files, err := Releases(c).MoveDirectory(c.Context(), from, to, overwrite)
	if err != nil {
		return err
	}
	return c.AnswerValue(api.MovedDirectory{From: from, To: to, Files: int64(files)})
}

// Copy answers POST /copy: 201 or 200 with the receipt of the copy.
func Copy(c *request.Call) error {
	f := c.ReadObject("from", "to", "overwrite", "from_release")
	release := f.Text("from_release")
	r, err := readRelocation(c, f, access.CopyFrom)
	if err != nil {
		return err
	}
	// The size of the source is not known here, so the copy gets the time of the largest PUT.
	ctx := c.Within(PutTime(c, -1))
	copyFrom := func(_ *messages.Release, from string) error {
		reply, err := r.source.CopyTo(ctx, c.Env.Gateway, from, r.to, r.overwrite)
		if err = messages.PutError(reply, err); err != nil {
			return err
		}
		return AnswerReceipt(c, r.to, reply)
	}
	if f.Has("from_release") {
		return Releases(c).Read(ctx, r.from, release, copyFrom)
	}
	return copyFrom(nil, r.from)
}

// Retier answers POST /retier: 200 with the counts. If the time ran out, next says where to continue.
func Retier(c *request.Call) error {
	req, err := readRetier(c)
	if err != nil {
		return err
	}
	if err := parse.CheckWritable(req.Path, req.Prefix); err != nil {
		return err
	}
	scope := access.Tree
	if req.Path != "" {
		scope = access.File
	}
	if err := c.Authorize(access.Retier, scope, cmp.Or(req.Path, req.Prefix)); err != nil {
		return err
	}
	result, err := c.Env.Gateway.Retier(c.Within(PutTime(c, -1)), req)
	if err != nil {
		return err
	}
	out := api.Retiered{
		Moved: int64(result.Moved), Unchanged: int64(result.Unchanged), MovedBytes: result.Bytes,
		Failed: []api.RetierFailure{}, Next: result.Next,
	}
	for _, f := range result.Failed {
		e := render.ClientError(f.Err)
		out.Failed = append(out.Failed, api.RetierFailure{Path: f.Path, Code: string(e.Code), Message: e.Message})
	}
	return c.AnswerValue(out)
}

func readRetier(c *request.Call) (*model.RetierRequest, error) {
	f := c.ReadObject("path", "prefix", "after", "tier")
	req := &model.RetierRequest{Tenant: c.Tenant(), Tier: f.Tier("tier")}
	_, onePath := f.Object["path"]
	_, prefix := f.Object["prefix"]
	f.Require(onePath != prefix, `give either "path" or "prefix"`)
	if onePath {
		f.Require(!f.Has("after"), `the field "after" goes with "prefix": it is the "next" of the answer before`)
		req.Path = f.Path("path", model.CheckStoredPath)
		return req, f.Err
	}
	req.Prefix = f.Text("prefix")
	req.After = f.Text("after")
	f.Require(req.After == "" || strings.HasPrefix(req.After, req.Prefix),
		`the field "after" does not begin with "prefix"; it is the "next" of the answer before`)
	f.Require(req.Prefix != "", `the field "prefix" is empty; write "/" for all files`)
	if f.Err != nil {
		return req, f.Err
	}
	return req, model.CheckPrefix(req.Prefix)
}
