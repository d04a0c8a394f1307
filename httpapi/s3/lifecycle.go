package s3

import (
	"net/http"

	"tiercel/messages"
)

// Terraform waits until a response repeats this header. Only its default is accepted, and sizes are not considered.
const fieldMinimumSize, defaultMinimumSize = "x-amz-transition-default-minimum-object-size", "all_storage_classes_128K"

func (r *request) getLifecycle() error {
	dir := "/" + r.bucket + "/"
	rules, err := r.Store.Lifecycle(r.ctx, r.Tenant, dir)
	if err != nil {
		return err
	}
	config := lifecycleConfiguration{Rules: toConfiguration(dir, rules)}
	if len(config.Rules) == 0 {
		return r.errNotConfigured("NoSuchLifecycleConfiguration", "The lifecycle configuration does not exist")
	}
	r.setHeader(fieldMinimumSize, defaultMinimumSize)
	return r.reply("LifecycleConfiguration", config)
}

// changeLifecycle serves PUT, and DELETE as a PUT without rules.
func (r *request) changeLifecycle() (err error) {
	if _, err := r.readRecord(r.bucket); err != nil { // a cached record may be that of a deleted bucket
		return err
	}
	var config []bucketRule
	if r.method == http.MethodPut {
		if size := r.field(fieldMinimumSize); size != "" && size != defaultMinimumSize {
			return unsupportedRule(fieldMinimumSize + ": " + size)
		}
		r.setHeader(fieldMinimumSize, defaultMinimumSize)
		if config, err = parseLifecycle(r.document); err != nil {
			return err
		}
	}
	err = r.replaceLifecycle(func(dir string, old lifecycleRules) (lifecycleRules, error) {
		return toRules(dir, config, old)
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
	if err == nil && len(old)+len(set.Rules) > 0 { // before cluster version 5 even an empty change fails
		_, err = r.Store.SetLifecycle(r.ctx, set)
	}
	return err
}
