package files

import (
	"cmp"
	"fmt"
	"strings"

	"tiercel/cluster/access"
	"tiercel/cluster/encoding"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

// ListEncoding answers GET /encoding?prefix= with the tenant's rules.
func ListEncoding(c *request.Call) error {
	if err := c.DecideEach(); err != nil {
		return err
	}
	page, err := firstPage(c)
	if err != nil {
		return err
	}
	rules, err := c.Env.Gateway.EncodingRules(c.Context(), page.Tenant)
	if err != nil {
		return err
	}
	out := api.EncodingRules{Tenant: page.Tenant, Rules: []api.EncodingRule{}}
	for _, r := range rules {
		if strings.HasPrefix(r.Prefix, page.Prefix) && visible(c, r.Prefix) {
			out.Rules = append(out.Rules, RuleOf(r))
		}
	}
	return c.AnswerValue(out)
}

// RuleOf returns the JSON form of an encoding rule.
func RuleOf(r *messages.EncodingRule) api.EncodingRule {
	return api.EncodingRule{
		Prefix: r.Prefix, Erasure: model.Scheme(r.Erasure).String(), Compress: r.Compress, Encrypt: r.Encrypt,
		KeyName: r.KeyName, PerHost: PerHost(r.Erasure),
	}
}

// PerHost returns the field per_host for a stored scheme. It is 0, and so absent, unless fragments may share a host.
func PerHost(erasure uint32) int {
	if n := model.Scheme(erasure).PerHost(); n > 1 {
		return n
	}
	return 0
}

// SetEncoding answers PUT /encoding?dry_run= with the tenant's rules after the change, or with an estimate.
func SetEncoding(c *request.Call) error {
	f := c.ReadObject("prefix", "erasure", "per_host", "compress", "encrypt", "key_name")
	prefix, dryRun := readRulePrefix(c, f)
	set := &messages.SetEncoding{Tenant: c.Tenant(), Rule: &messages.EncodingRule{
		Prefix: prefix, Compress: f.Flag("compress"), Encrypt: f.Flag("encrypt"), KeyName: f.Text("key_name"),
	}}
	if text := f.Text("erasure"); text != "" {
		scheme, err := model.ParseScheme(text)
		set.Rule.Erasure = uint32(scheme)
		f.Check(err)
	}
	if f.Has("per_host") {
		scheme, err := model.Scheme(set.Rule.Erasure).WithPerHost(int(min(f.Count("per_host"), model.MaxFragments)))
		set.Rule.Erasure = uint32(scheme)
		f.Check(err)
	}
	if f.Err != nil {
		return f.Err
	}
	if err := c.Authorize(access.SetEncoding, access.Tree, prefix); err != nil {
		return err
	}
	if dryRun {
		return answerEstimate(c, set)
	}
	if _, err := changeEncoding(c, set); err != nil {
		return err
	}
	return ListEncoding(c)
}

// RemoveEncoding answers DELETE /encoding?prefix=&dry_run=: 204, or 200 with an estimate for the remaining rules.
func RemoveEncoding(c *request.Call) error {
	prefix, dryRun, err := readRemovedPrefix(c)
	if err != nil {
		return err
	}
	set := &messages.SetEncoding{Tenant: c.Tenant(), Rule: &messages.EncodingRule{Prefix: prefix}, Remove: true}
	if err := c.Authorize(access.SetEncoding, access.Tree, prefix); err != nil {
		return err
	}
	missing := model.Errorf(model.CodeNotFound, "remove encoding rule",
		"no rule has the prefix %q; 'tiercel storage encoding ls' and GET /encoding list the rules", parse.Clip(prefix))
	if dryRun {
		// After an error there are no rules, so this branch returns that error, too.
		if rules, err := c.Env.Gateway.EncodingRules(c.Context(), set.Tenant); encoding.At(rules, prefix) == nil {
			return cmp.Or[error](err, missing)
		}
		return answerEstimate(c, set)
	}
	if existed, err := changeEncoding(c, set); err != nil || !existed {
		return cmp.Or[error](err, missing)
	}
	return c.AnswerEmpty(nil)
}

// changeEncoding applies and audits a change. Only an admin may end encryption.
// CheckWriter rejects a change that removes or overrides the encryption of a rule, or its named key.
func changeEncoding(c *request.Call, set *messages.SetEncoding) (existed bool, err error) {
	// The audit log cuts a body short, so padding could hide the rule.
	c.AuditDetail = fmt.Sprintf("tenant=%s prefix=%q encrypt=%t", set.Tenant, set.Rule.Prefix, set.Rule.Encrypt)
	set.ByAdmin = access.Holds(c.Who, model.ActionAdmin)
	// The catalog checks this again when it applies the change, for the rules that an admin has set.
	if !set.ByAdmin {
		rules, err := c.Env.Gateway.EncodingRules(c.Context(), set.Tenant)
		if err != nil {
			return false, err
		}
		if err := encoding.CheckWriter(rules, set); err != nil {
			return false, err
		}
	}
	return c.Env.Gateway.SetEncoding(c.Context(), set)
}

// checkMove rejects a rename that would get around the encryption of an admin's rule.
// A move does not rewrite content, so it could bring files under that rule that are not encrypted as it demands.
func checkMove(c *request.Call, from, to string) error {
	if access.Holds(c.Who, model.ActionAdmin) {
		return nil
	}
	rules, err := c.Env.Gateway.EncodingRules(c.Context(), c.Tenant())
	if err != nil {
		return err
	}
	return encoding.CheckMove(rules, from, to)
}

// answerEstimate answers a dry run. The estimate samples the content, so it needs the right to read.
func answerEstimate(c *request.Call, set *messages.SetEncoding) error {
	if err := c.Authorize(access.Read, access.Tree, set.Rule.Prefix); err != nil {
		return err
	}
	e, err := c.Env.Gateway.EstimateEncoding(c.Context(), set)
	if err != nil {
		return err
	}
	return c.AnswerValue(api.EncodingEstimate{
		DryRun: true, Files: int64(e.Files), ContentBytes: int64(e.ContentBytes), Partial: e.Partial,
		SampledBytes: int64(e.SampledBytes), DiskBytes: int64(e.DiskBytes), DiskBytesAfter: int64(e.DiskBytesAfter),
		SavedBytes: int64(e.DiskBytes) - int64(e.DiskBytesAfter),
	})
}
