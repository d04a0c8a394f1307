package files

import (
	"cmp"
	"context"
	"slices"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/lifecycle"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

var lifecycleFields = []string{
	"prefix", "expire_after_seconds", "move_to_tier", "move_after_seconds", "evict", "keep_versions_seconds",
	"remove_delete_markers", "abort_uploads_after_seconds",
}

// ListLifecycle answers GET /lifecycle?prefix= with the tenant's rules.
func ListLifecycle(c *request.Call) error {
	page, err := firstPage(c)
	if err != nil {
		return err
	}
	ctx, cancel := c.Context(c.Env.Config.RequestTimeout)
	defer cancel()
	rules, err := c.Env.Gateway.Lifecycle(ctx, page.Tenant, page.Prefix)
	if err != nil {
		return err
	}
	out := api.LifecycleRules{Tenant: page.Tenant, Rules: []api.LifecycleRule{}}
	for _, r := range rules {
		out.Rules = append(out.Rules, api.LifecycleRule{
			Prefix: r.Prefix, ExpireAfterSeconds: r.ExpireAfterSeconds, MoveToTier: int(r.MoveToTier),
			MoveAfterSeconds: r.MoveAfterSeconds, Evict: r.Evict, KeepVersionsSeconds: r.KeepVersionsSeconds,
			RemoveDeleteMarkers: r.RemoveDeleteMarkers, AbortUploadsAfterSeconds: r.AbortUploadsAfterSeconds,
		})
	}
	return c.AnswerValue(out)
}

// SetLifecycle answers PUT /lifecycle?dry_run= with the tenant's rules after the change, or with its effect.
func SetLifecycle(c *request.Call) error {
	obj, err := c.ReadObject(lifecycleFields...)
	if err != nil {
		return err
	}
	set, dryRun, err := readLifecycleChange(c, obj)
	if err != nil {
		return err
	}
	rule, err := decodeLifecycleRule(set.Prefix, obj)
	if err != nil {
		return err
	}
	set.Rules = []*messages.LifecycleRule{rule}
	ctx, cancel := c.Context(c.Env.Config.RequestTimeout)
	defer cancel()
	if dryRun {
		return answerEffect(c, ctx, set)
	}
	if _, err := c.Env.Gateway.SetLifecycle(ctx, set); err != nil {
		return err
	}
	return ListLifecycle(c)
}

// RemoveLifecycle answers DELETE /lifecycle?prefix=&dry_run=: 204, or 200 with the effect of the remaining rules.
func RemoveLifecycle(c *request.Call) error {
	obj, err := c.ReadOptionalObject("prefix")
	if err != nil {
		return err
	}
	if prefix, given := c.Params["prefix"]; given {
		if obj["prefix"] != nil && obj["prefix"] != any(prefix) {
			return parse.BadQuery("the query and the body name different prefixes")
		}
		obj["prefix"] = prefix
	}
	set, dryRun, err := readLifecycleChange(c, obj)
	if err != nil {
		return err
	}
	ctx, cancel := c.Context(c.Env.Config.RequestTimeout)
	defer cancel()
	missing := model.Errorf(model.CodeNotFound, "remove lifecycle rule",
		"no rule has the prefix %q; GET /lifecycle lists the rules", parse.Clip(set.Prefix))
	if dryRun {
		rules, err := c.Env.Gateway.Lifecycle(ctx, set.Tenant, set.Prefix)
		if !slices.ContainsFunc(rules, func(r *messages.LifecycleRule) bool { return r.Prefix == set.Prefix }) {
			return cmp.Or[error](err, missing)
		}
		return answerEffect(c, ctx, set)
	}
	if removed, err := c.Env.Gateway.SetLifecycle(ctx, set); err != nil || removed == 0 {
		return cmp.Or[error](err, missing)
	}
	c.HTTP.Response.SetStatusCode(fasthttp.StatusNoContent)
	return nil
}

// readLifecycleChange returns a change that removes the rule of the request's prefix.
func readLifecycleChange(c *request.Call, obj parse.Object) (set *messages.SetLifecycle, dryRun bool, err error) {
	set = &messages.SetLifecycle{}
	if set.Tenant, err = parse.Tenant(c.Headers.Tenant); err != nil {
		return nil, false, err
	}
	if set.Prefix, err = obj.Text("prefix"); err != nil {
		return nil, false, err
	}
	if set.Prefix == "" {
		return nil, false, parse.BadJSON(`"prefix" is required, for example "/cache/"; "/" covers all files`)
	}
	dryRun, err = parse.HasFlag(c.Query, "dry_run")
	return set, dryRun, cmp.Or(err, model.CheckPrefix(set.Prefix), parse.CheckWritable(set.Prefix))
}

func decodeLifecycleRule(prefix string, obj parse.Object) (*messages.LifecycleRule, error) {
	var problem error // the first one
	age := func(key string, least uint64) uint64 {
		n, err := obj.Count(key)
		if obj[key] != nil && (err != nil || n < least || n > model.MaxKeepSeconds) {
			problem = cmp.Or(problem,
				parse.BadJSON("the field %q must be a whole number of seconds from %d to %d, or absent",
					key, least, uint64(model.MaxKeepSeconds)))
		}
		return n
	}
	flag := func(key string) bool {
		set, err := obj.Flag(key)
		problem = cmp.Or(problem, err)
		return set
	}
	r := &messages.LifecycleRule{
		Prefix: prefix, ExpireAfterSeconds: age("expire_after_seconds", 1), Evict: flag("evict"),
		MoveAfterSeconds: age("move_after_seconds", 0), RemoveDeleteMarkers: flag("remove_delete_markers"),
		AbortUploadsAfterSeconds: age("abort_uploads_after_seconds", 1),
	}
	if obj["keep_versions_seconds"] != nil {
		r.KeepVersionsSeconds = new(age("keep_versions_seconds", 0))
	}
	if obj["move_to_tier"] != nil {
		tier, err := obj.Tier("move_to_tier")
		r.MoveToTier, problem = uint32(tier), cmp.Or(problem, err)
	}
	switch {
	case problem != nil:
		return nil, problem
	case obj["move_after_seconds"] != nil && r.MoveToTier == 0:
		return nil, parse.BadJSON(`"move_after_seconds" needs "move_to_tier"`)
	case !lifecycle.Acts(r):
		return nil,
			parse.BadJSON(`the rule has no action, such as "expire_after_seconds", "move_to_tier" or "evict"; ` +
				"DELETE /lifecycle?prefix= removes a rule")
	}
	return r, nil
}

// answerEffect answers a dry run.
func answerEffect(c *request.Call, ctx context.Context, set *messages.SetLifecycle) error {
	e, err := c.Env.Gateway.LifecycleEffect(ctx, set)
	if err != nil {
		return err
	}
	count := func(n *messages.FileCount) api.FileCount {
		return api.FileCount{Files: int64(n.GetFiles()), Bytes: int64(n.GetBytes())}
	}
	return c.AnswerValue(api.LifecycleEffect{
		DryRun: true, Files: count(e.Covered).Files, Bytes: count(e.Covered).Bytes, Expired: count(e.Expired),
		Moved: count(e.Moved), Evictable: count(e.Evictable), Versions: count(e.Versions),
	})
}
