package httpapi

import (
	"strings"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

// deleteFile answers DELETE /files/{path}: 204.
func (c *call) deleteFile() error {
	tenant, path, err := c.filePath(model.CheckStoredPath)
	if err != nil {
		return err
	}
	cond, err := readWriteConditions(&c.h, false)
	if err != nil {
		return err
	}
	ctx, cancel := c.context(c.s.cfg.RequestTimeout)
	defer cancel()
	if version, given := c.params["version"]; given {
		return c.deleteVersion(ctx, tenant, path, version)
	}
	if _, given := c.params[paramBypass]; given {
		return badQuery("%s goes with version; a delete without it keeps the locked version", paramBypass)
	}
	if err := cond.resolveDate(ctx, c.s.gw, tenant, path); err != nil {
		return err
	}
	result, err := c.s.gw.Delete(ctx, tenant, path, cond.message())
	if err == nil {
		err = result.Err("delete")
	}
	if err != nil {
		return err
	}
	c.ctx.Response.SetStatusCode(fasthttp.StatusNoContent)
	return nil
}

// relocation is the body of a move or a copy.
type relocation struct {
	tenant, from, to string
	overwrite        bool
}

func (c *call) readRelocation() (r relocation, err error) {
	if r.tenant, err = readTenant(c.h.tenant); err != nil {
		return r, err
	}
	obj, err := c.readObject("from", "to", "overwrite")
	if err != nil {
		return r, err
	}
	if r.from, err = obj.path("from", model.CheckStoredPath); err != nil {
		return r, err
	}
	if r.to, err = obj.path("to", model.CheckPath); err != nil {
		return r, err
	}
	if err := checkWritable(r.from, r.to); err != nil {
		return r, err
	}
	r.overwrite, err = obj.flag("overwrite")
	return r, err
}

// moveFile answers POST /move: 200 with {from, path, version, modified_at}.
func (c *call) moveFile() error {
	r, err := c.readRelocation()
	if err != nil {
		return err
	}
	ctx, cancel := c.context(c.s.cfg.RequestTimeout)
	defer cancel()
	result, err := c.s.gw.Move(ctx, r.tenant, r.from, r.to, r.overwrite)
	if err == nil {
		err = result.Err("move")
	}
	if err != nil {
		return err
	}
	return c.answerValue(api.Moved{
		From: r.from, Path: r.to, Version: result.GetVersion(), ModifiedAt: moment(result.GetModifiedUnixMs()),
	})
}

// copyFile answers POST /copy: 201 or 200 with the receipt of the copy.
func (c *call) copyFile() error {
	r, err := c.readRelocation()
	if err != nil {
		return err
	}
	ctx, cancel := c.context(c.putTime(-1))
	defer cancel()
	reply, err := c.s.gw.Copy(ctx, r.tenant, r.from, r.to, r.overwrite)
	if err = putError(reply, err); err != nil {
		return err
	}
	return c.answerReceipt(r.to, reply)
}

// retierFiles answers POST /retier: 200 with the counts. If the time ran out, next says where to continue.
func (c *call) retierFiles() error {
	req, err := c.readRetier()
	if err == nil {
		err = checkWritable(req.Path, req.Prefix)
	}
	if err != nil {
		return err
	}
	ctx, cancel := c.context(c.putTime(-1))
	defer cancel()
	result, err := c.s.gw.Retier(ctx, req)
	if err != nil {
		return err
	}
	out := api.Retiered{
		Moved: int64(result.Moved), Unchanged: int64(result.Unchanged), MovedBytes: result.Bytes,
		Failed: []api.RetierFailure{}, Next: result.Next,
	}
	for _, f := range result.Failed {
		e := clientError(f.Err)
		out.Failed = append(out.Failed, api.RetierFailure{Path: f.Path, Code: string(e.Code), Message: e.Message})
	}
	return c.answerValue(out)
}

func (c *call) readRetier() (*model.RetierRequest, error) {
	tenant, err := readTenant(c.h.tenant)
	if err != nil {
		return nil, err
	}
	obj, err := c.readObject("path", "prefix", "after", "tier")
	if err != nil {
		return nil, err
	}
	req := &model.RetierRequest{Tenant: tenant}
	if req.Tier, err = obj.tier("tier"); err != nil {
		return nil, err
	}
	_, onePath := obj["path"]
	_, prefix := obj["prefix"]
	switch {
	case onePath == prefix:
		return nil, badJSON("give either \"path\" or \"prefix\"")
	case onePath && obj["after"] != nil:
		return nil, badJSON("the field \"after\" goes with \"prefix\": it is the \"next\" of the answer before")
	case onePath:
		req.Path, err = obj.path("path", model.CheckStoredPath)
		return req, err
	}
	if req.Prefix, err = obj.text("prefix"); err != nil {
		return nil, err
	}
	if req.After, err = obj.text("after"); err != nil {
		return nil, err
	}
	if req.After != "" && !strings.HasPrefix(req.After, req.Prefix) {
		return nil,
			badJSON("the field \"after\" does not begin with \"prefix\"; it is the \"next\" of the answer before")
	}
	if req.Prefix == "" {
		return nil, badJSON("the field \"prefix\" is empty; write \"/\" for all files")
	}
	return req, model.CheckPrefix(req.Prefix)
}
