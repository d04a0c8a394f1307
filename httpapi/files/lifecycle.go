package files

import (
	"cmp"
	"context"
	"slices"

	"tiercel/cluster/access"
	"tiercel/cluster/lifecycle"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

var lifecycleFields = []string{
	"prefix", "expire_after_seconds", "move_to_tier", "move_after_seconds", "evict", "keep_versions_seconds",
	"remove_delete_markers", "abort_uploads_after_seconds", "keep_releases", "keep_newest_versions", "build_images",
}

// ListLifecycle answers GET /lifecycle?prefix= with the tenant's rules.
func ListLifecycle(c *request.Call) error {
	if err := c.DecideEach(); err != nil {
		return err
	}
	page, err := firstPage(c)
	if err != nil {
		return err
	}
	rules, err := c.Env.Gateway.Lifecycle(c.Context(), page.Tenant, page.Prefix)
	if err != nil {
		return err
	}
	out := api.LifecycleRules{Tenant: page.Tenant, Rules: []api.LifecycleRule{}}
	for _, r := range rules {
		if !visible(c, r.Prefix) {
			continue
		}
		shown := api.LifecycleRule{
			Prefix: r.Prefix, ExpireAfterSeconds: r.ExpireAfterSeconds, MoveToTier: int(r.MoveToTier),
			MoveAfterSeconds: r.MoveAfterSeconds, Evict: r.Evict, KeepVersionsSeconds: r.KeepVersionsSeconds,
			RemoveDeleteMarkers: r.RemoveDeleteMarkers, AbortUploadsAfterSeconds: r.AbortUploadsAfterSeconds,
			KeepReleases: uint64(r.KeepReleases), BuildImages: r.BuildImages,
		}
		if r.KeepNewestVersions != 0 {
			shown.KeepNewestVersions = new(uint64(r.KeepNewestVersions))
		}
		out.Rules = append(out.Rules, shown)
	}
	return c.AnswerValue(out)
}

// SetLifecycle answers PUT /lifecycle?dry_run= with the tenant's rules after the change, or with its effect.
func SetLifecycle(c *request.Call) error {
	f := c.ReadObject(lifecycleFields...)
	prefix, dryRun := readRulePrefix(c, f)
	set := &messages.SetLifecycle{Tenant: c.Tenant(), Prefix: prefix}
	if set.Rules = append(set.Rules, decodeLifecycleRule(set.Prefix, f)); f.Err != nil {
		return f.Err
	}
	if err := authorizeLifecycle(c, prefix); err != nil {
		return err
	}
	ctx := c.Context()
	if !f.Has("keep_newest_versions") {
		if err := carryKeptVersions(c, set.Rules[0]); err != nil {
			return err
		}
	}
	if dryRun {
		return answerEffect(c, ctx, set)
	}
	if _, err := c.Env.Gateway.SetLifecycle(ctx, set); err != nil {
		return err
	}
	return ListLifecycle(c)
}

// carryKeptVersions gives a rule that expires old versions the number of versions that its predecessor exempts. Clients
// of release 0.1 repeat the time but do not know the number, and dropping it would delete those versions.
func carryKeptVersions(c *request.Call, rule *messages.LifecycleRule) error {
	if rule.GetKeepVersionsSeconds() == 0 {
		return nil
	}
	rules, err := c.Env.Gateway.Lifecycle(c.Context(), c.Tenant(), rule.Prefix)
	for _, old := range rules {
		if old.Prefix == rule.Prefix {
			rule.KeepNewestVersions = old.KeepNewestVersions
		}
	}
	return err
}

// RemoveLifecycle answers DELETE /lifecycle?prefix=&dry_run=: 204, or 200 with the effect of the remaining rules.
// A SetLifecycle without rules removes the rule of its prefix.
func RemoveLifecycle(c *request.Call) error {
	prefix, dryRun, err := readRemovedPrefix(c)
	if err != nil {
		return err
	}
	set := &messages.SetLifecycle{Tenant: c.Tenant(), Prefix: prefix}
	if err := authorizeLifecycle(c, prefix); err != nil {
		return err
	}
	ctx := c.Context()
	missing := model.Errorf(model.CodeNotFound, "remove lifecycle rule",
		"no rule has the prefix %q; GET /lifecycle lists the rules", parse.Clip(set.Prefix))
	if dryRun {
		rules, err := c.Env.Gateway.Lifecycle(ctx, set.Tenant, set.Prefix)
		// The list also has the rules below the prefix. After an error it is empty, and that error is returned.
		if !slices.ContainsFunc(rules, func(r *messages.LifecycleRule) bool { return r.Prefix == set.Prefix }) {
			return cmp.Or[error](err, missing)
		}
		return answerEffect(c, ctx, set)
	}
	if removed, err := c.Env.Gateway.SetLifecycle(ctx, set); err != nil || removed == 0 {
		return cmp.Or[error](err, missing)
	}
	return c.AnswerEmpty(nil)
}

// authorizeLifecycle checks a change of a rule. Any change can delete files, because the rule that it replaces may have
// overridden the expiry of a shorter prefix.
func authorizeLifecycle(c *request.Call, prefix string) error {
	if err := c.Authorize(access.SetLifecycle, access.Tree, prefix); err != nil {
		return err
	}
	return c.Authorize(access.Destroy, access.Tree, prefix)
}

// readRemovedPrefix reads the prefix of a rule from the query or the body.
func readRemovedPrefix(c *request.Call) (prefix string, dryRun bool, err error) {
	f := c.ReadOptionalObject("prefix")
	if prefix, given := c.Params["prefix"]; given && f.Err == nil {
		if f.Has("prefix") && f.Object["prefix"] != any(prefix) {
			return "", false, parse.BadQuery("the query and the body name different prefixes")
		}
		f.Object["prefix"] = prefix
	}
	prefix, dryRun = readRulePrefix(c, f)
	return prefix, dryRun, f.Err
}

// readRulePrefix reads the prefix of a rule from the body.
func readRulePrefix(c *request.Call, f *parse.Fields) (prefix string, dryRun bool) {
	prefix = f.Text("prefix")
	f.Require(prefix != "", `"prefix" is required, for example "/cache/"; "/" covers all files`)
	dryRun, err := c.DryRun()
	f.Check(err)
	f.Check(model.CheckPrefix(prefix))
	f.Check(parse.CheckWritable(prefix))
	return prefix, dryRun
}

func decodeLifecycleRule(prefix string, f *parse.Fields) *messages.LifecycleRule {
	age := func(key string, least uint64) uint64 {
		n, ok := f.Object.Count(key)
		f.Require(!f.Has(key) || (ok && n >= least && n <= model.MaxKeepSeconds),
			"the field %q must be a whole number of seconds from %d to %d, or absent",
			key, least, uint64(model.MaxKeepSeconds))
		return n
	}
	r := &messages.LifecycleRule{
		Prefix: prefix, ExpireAfterSeconds: age("expire_after_seconds", 1), Evict: f.Flag("evict"),
		MoveAfterSeconds: age("move_after_seconds", 0), RemoveDeleteMarkers: f.Flag("remove_delete_markers"),
		AbortUploadsAfterSeconds: age("abort_uploads_after_seconds", 1), BuildImages: f.Flag("build_images"),
	}
	// The field is a pointer, because 0 is a valid time and differs from an absent one.
	if f.Has("keep_versions_seconds") {
		r.KeepVersionsSeconds = new(age("keep_versions_seconds", 0))
	}
	if f.Has("keep_newest_versions") {
		n := f.Count("keep_newest_versions")
		f.Require(n <= model.MaxKeptVersions,
			`the field "keep_newest_versions" must be a number from 0 to %d, or absent`, model.MaxKeptVersions)
		f.Require(n == 0 || r.GetKeepVersionsSeconds() > 0,
			`"keep_newest_versions" needs a positive "keep_versions_seconds" for the other versions`)
		r.KeepNewestVersions = uint32(n)
	}
	keep := f.Count("keep_releases")
	f.Require(!f.Has("keep_releases") || (keep >= 1 && keep <= model.MaxKeptReleases),
		`the field "keep_releases" must be a number from 1 to %d, or absent`, model.MaxKeptReleases)
	r.KeepReleases = uint32(keep)
	if f.Has("move_to_tier") {
		r.MoveToTier = uint32(f.Tier("move_to_tier"))
	}
	f.Require(!f.Has("move_after_seconds") || r.MoveToTier != 0, `"move_after_seconds" needs "move_to_tier"`)
	f.Require(lifecycle.Acts(r), `the rule has no action, such as "expire_after_seconds", "move_to_tier" or "evict"; `+
		"DELETE /lifecycle?prefix= removes a rule")
	return r
}

// answerEffect answers a dry run.
// It counts the files below the prefix, so it needs the right to list them.
func answerEffect(c *request.Call, ctx context.Context, set *messages.SetLifecycle) error {
	if err := c.Authorize(access.List, access.Tree, set.Prefix); err != nil {
		return err
	}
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
