package s3

import (
	"net/http"
	"slices"

	"tiercel/httpapi/s3/lifecyclexml"
	"tiercel/httpapi/s3/s3err"
	"tiercel/messages"
)

// This header exempts objects below 128 KiB from transitions. A transition here moves objects of every size, so the
// header is accepted and reported only for a configuration without one. Terraform always sends it, and waits until a
// response repeats it.
const fieldMinimumSize, defaultMinimumSize = "x-amz-transition-default-minimum-object-size", "all_storage_classes_128K"

// hasTransition reports whether an enabled rule has a Transition.
func hasTransition(config []lifecyclexml.Rule) bool {
	return slices.ContainsFunc(config,
		func(r lifecyclexml.Rule) bool { return r.Status == "Enabled" && r.Transition != nil })
}

// reportMinimumSize sets the header if it is true of a configuration.
func (r *request) reportMinimumSize(config []lifecyclexml.Rule) {
	if !hasTransition(config) {
		r.setHeader(fieldMinimumSize, defaultMinimumSize)
	}
}

// checkMinimumSize rejects a header that would not be enforced.
func (r *request) checkMinimumSize(config []lifecyclexml.Rule) error {
	switch size := r.field(fieldMinimumSize); {
	case size == "":
	case hasTransition(config):
		return s3err.Unsupported("a Transition moves objects of every size here, so %s cannot be enforced; send the "+
			"rules without that header, or without the Transition; nothing was changed", fieldMinimumSize)
	case size != defaultMinimumSize:
		return lifecyclexml.Unsupported(fieldMinimumSize + ": " + size)
	}
	return nil
}

func (r *request) getLifecycle() error {
	dir := "/" + r.bucket + "/"
	rules, err := r.Store.Lifecycle(r.ctx, r.Tenant, dir)
	if err != nil {
		return err
	}
	config := lifecyclexml.Configuration{Rules: lifecyclexml.FromRules(dir, rules)}
	if len(config.Rules) == 0 {
		return r.errNotConfigured("NoSuchLifecycleConfiguration", "The lifecycle configuration does not exist")
	}
	r.reportMinimumSize(config.Rules)
	return r.reply("LifecycleConfiguration", config)
}

// changeLifecycle serves PUT, and DELETE as a PUT without rules.
func (r *request) changeLifecycle() (err error) {
	if _, err := r.readRecord(r.bucket); err != nil { // a cached record may be that of a deleted bucket
		return err
	}
	var config []lifecyclexml.Rule
	if r.method == http.MethodPut {
		if config, err = lifecyclexml.Parse(r.document); err != nil {
			return err
		}
		if err := r.checkMinimumSize(config); err != nil {
			return err
		}
		r.reportMinimumSize(config)
	}
	err = r.replaceLifecycle(func(dir string, old lifecycleRules) (lifecycleRules, error) {
		return lifecyclexml.ToRules(dir, config, old)
	})
	if r.method == http.MethodDelete {
		return r.noContent(err)
	}
	return err
}

type lifecycleRules = []*messages.LifecycleRule

// replaceLifecycle replaces all lifecycle rules within the bucket with the result of change. nil removes them.
func (r *request) replaceLifecycle(change func(dir string, old lifecycleRules) (lifecycleRules, error)) error {
	set := &messages.SetLifecycle{Tenant: r.Tenant, Prefix: "/" + r.bucket + "/", Below: true}
	old, err := r.Store.Lifecycle(r.ctx, r.Tenant, set.Prefix)
	if err == nil && change != nil {
		set.Rules, err = change(set.Prefix, old)
	}
	if err == nil && len(old)+len(set.Rules) > 0 {
		_, err = r.Store.SetLifecycle(r.ctx, set)
	}
	return err
}
