package files

import (
	"strings"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/render"
	"tiercel/httpapi/request"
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
	ctx, cancel := c.Context(c.Env.Config.RequestTimeout)
	defer cancel()
	if version, given := c.Params["version"]; given {
		return deleteVersion(c, ctx, tenant, path, version)
	}
	if _, given := c.Params[request.ParamBypass]; given {
		return parse.BadQuery("%s goes with version; a delete without it keeps the locked version", request.ParamBypass)
	}
	if err := cond.ResolveDate(ctx, c.Env.Gateway, tenant, path); err != nil {
		return err
	}
	result, err := c.Env.Gateway.Delete(ctx, tenant, path, cond.Message())
	if err == nil {
		err = result.Err("delete")
	}
	if err != nil {
		return err
	}
	c.HTTP.Response.SetStatusCode(fasthttp.StatusNoContent)
	return nil
}

// relocation is the body of a move or a copy.
type relocation struct {
	tenant, from, to string
	overwrite        bool
}

func readRelocation(c *request.Call) (r relocation, err error) {
	if r.tenant, err = parse.Tenant(c.Headers.Tenant); err != nil {
		return r, err
	}
	obj, err := c.ReadObject("from", "to", "overwrite")
	if err != nil {
		return r, err
	}
	if r.from, err = obj.Path("from", model.CheckStoredPath); err != nil {
		return r, err
	}
	if r.to, err = obj.Path("to", model.CheckPath); err != nil {
		return r, err
	}
	if err := parse.CheckWritable(r.from, r.to); err != nil {
		return r, err
	}
	r.overwrite, err = obj.Flag("overwrite")
	return r, err
}

// Move answers POST /move: 200 with {from, path, version, modified_at}.
func Move(c *request.Call) error {
	r, err := readRelocation(c)
	if err != nil {
		return err
	}
	ctx, cancel := c.Context(c.Env.Config.RequestTimeout)
	defer cancel()
	result, err := c.Env.Gateway.Move(ctx, r.tenant, r.from, r.to, r.overwrite)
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

// Copy answers POST /copy: 201 or 200 with the receipt of the copy.
func Copy(c *request.Call) error {
	r, err := readRelocation(c)
	if err != nil {
		return err
	}
	ctx, cancel := c.Context(PutTime(c, -1))
	defer cancel()
	reply, err := c.Env.Gateway.Copy(ctx, r.tenant, r.from, r.to, r.overwrite)
	if err = PutError(reply, err); err != nil {
		return err
	}
	return AnswerReceipt(c, r.to, reply)
}

// Retier answers POST /retier: 200 with the counts. If the time ran out, next says where to continue.
func Retier(c *request.Call) error {
	req, err := readRetier(c)
	if err == nil {
		err = parse.CheckWritable(req.Path, req.Prefix)
	}
	if err != nil {
		return err
	}
	ctx, cancel := c.Context(PutTime(c, -1))
	defer cancel()
	result, err := c.Env.Gateway.Retier(ctx, req)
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
	tenant, err := parse.Tenant(c.Headers.Tenant)
	if err != nil {
		return nil, err
	}
	obj, err := c.ReadObject("path", "prefix", "after", "tier")
	if err != nil {
		return nil, err
	}
	req := &model.RetierRequest{Tenant: tenant}
	if req.Tier, err = obj.Tier("tier"); err != nil {
		return nil, err
	}
	_, onePath := obj["path"]
	_, prefix := obj["prefix"]
	switch {
	case onePath == prefix:
		return nil, parse.BadJSON("give either \"path\" or \"prefix\"")
	case onePath && obj["after"] != nil:
		return nil, parse.BadJSON("the field \"after\" goes with \"prefix\": it is the \"next\" of the answer before")
	case onePath:
		req.Path, err = obj.Path("path", model.CheckStoredPath)
		return req, err
	}
	if req.Prefix, err = obj.Text("prefix"); err != nil {
		return nil, err
	}
	if req.After, err = obj.Text("after"); err != nil {
		return nil, err
	}
	if req.After != "" && !strings.HasPrefix(req.After, req.Prefix) {
		return nil,
			parse.BadJSON("the field \"after\" does not begin with \"prefix\"; it is the \"next\" of the answer before")
	}
	if req.Prefix == "" {
		return nil, parse.BadJSON("the field \"prefix\" is empty; write \"/\" for all files")
	}
	return req, model.CheckPrefix(req.Prefix)
}
