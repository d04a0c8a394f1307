package s3

import (
	"strings"

	"tiercel/httpapi/s3/s3err"
	"tiercel/messages"
)

const rootVersioning = "VersioningConfiguration"

type versioning struct {
	Status, MfaDelete string `xml:",omitempty"`
}

// versioningRules returns the versioning rules at and below the bucket. The first may be that of the whole tenant.
func (r *request) versioningRules() ([]*messages.VersioningRow, error) {
	reply, err := r.entries(&messages.List{Prefix: "/" + r.bucket + "/", Of: messages.List_RULES, Limit: 1})
	return reply.GetRules(), err
}

func (r *request) getVersioning() error {
	var out versioning
	switch rules, err := r.versioningRules(); {
	case err != nil:
		return err
	case len(rules) == 0 || !strings.HasPrefix("/"+r.bucket+"/", rules[0].Prefix):
	case rules[0].State == messages.VersioningState_VERSIONING_ENABLED:
		out.Status = "Enabled"
	default:
		out.Status = "Suspended"
	}
	return r.reply(rootVersioning, out)
}

// putVersioning enables or suspends versioning. It applies to the next write, on every node.
func (r *request) putVersioning() error {
	var in versioning
	if err := r.decode(rootVersioning, &in); err != nil {
		return err
	}
	rule := &messages.SetVersioning{Tenant: r.Tenant, Prefix: "/" + r.bucket + "/"}
	switch {
	case in.MfaDelete != "" && in.MfaDelete != "Disabled":
		return s3err.Unsupported("MfaDelete is not supported; nothing was changed")
	case in.Status == "Enabled":
		rule.State = messages.VersioningState_VERSIONING_ENABLED
	case in.Status == "Suspended":
		rule.State = messages.VersioningState_VERSIONING_SUSPENDED
	default:
		return s3err.MalformedXML
	}
	return r.Store.SetVersioning(r.ctx, rule)
}
