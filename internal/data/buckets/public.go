package buckets

import (
	"cmp"
	"context"
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/access"
	"tiercel/cluster/access/policy"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// publicTries limits the attempts of a change that races with others.
const publicTries = 8

const op = "set audience"

// Audience is an admin's choice of who may read a repository.
type Audience struct {
	Tenant, Directory string // the directory has no "*" or "?"
	Public            bool
	Fact              func(key string) (string, bool) // of the admin's request, as in access.Request
}

// Bucket returns the bucket whose policy decides.
func (a Audience) Bucket() string {
	bucket, _, _ := strings.Cut(a.Directory[1:], "/")
	return bucket
}

// SetAudience changes the policy of a repository's bucket (access.SetPublic). The caller must be an admin. If
// the repository would not become public, it changes nothing, and returns conflict or permission_denied. If it would
// not become private, it still removes its own statements, and returns conflict. It reports whether the policy changed.
func SetAudience(ctx context.Context, store Store, a Audience) (changed bool, err error) {
	for range publicTries {
		page, err := messages.Ask(ctx, store, a.Tenant, &messages.BucketsQuery{NamePrefix: a.Bucket(), Limit: 1})
		if err != nil {
			return false, err
		}
		// A directory that was not created as a bucket has no row, and is listed with the date 1970.
		old := cmp.Or(page.Bucket(a.Bucket()), &messages.BucketRow{CreatedUnixMs: 1})
		row, err := a.apply(old)
		changed = err == nil && row.Policy != old.Policy
		if changed {
			err = store.ChangeBucket(ctx,
				&messages.ChangeBucket{Tenant: a.Tenant, Name: a.Bucket(), Row: row, IfVersion: &old.Version})
		}
		if err == nil && !a.Public {
			return changed, a.checkEffect(row)
		}
		if model.CodeOf(err) != model.CodePreconditionFailed {
			return changed && err == nil, err
		}
	}
	return false, model.Errorf(model.CodeOverloaded, "change bucket",
		"other requests keep changing this bucket; try again")
}

// apply returns the row of the bucket after the change.
func (a Audience) apply(old *messages.BucketRow) (row *messages.BucketRow, err error) {
	byOthers := old.Policy != "" && !old.PolicyByAdmin
	switch {
	case !a.Public:
	// Storing it as an admin's policy would give its other statements more effect than their author may give them.
	case byOthers:
		return nil, model.Errorf(model.CodeConflict, op, "the policy of the bucket %s was not stored by an admin; "+
			"review it, and store it again with an admin's S3 key", a.Bucket())
	case old.Blocks("BlockPublicPolicy") || old.Blocks("RestrictPublicBuckets"):
		return nil, model.Errorf(model.CodePermissionDenied, op,
			"the public access block of the bucket %s forbids public repositories", a.Bucket())
	}
	row = proto.CloneOf(old)
	row.PolicyByAdmin = !byOthers
	if row.Policy, err = access.SetPublic(old.Policy, a.Directory, a.Public); err != nil {
		return nil, err
	}
	if row.SettingsBytes() > model.MaxMetaBytes {
		return nil, model.Errorf(model.CodeConflict, op, "the policy of the bucket %s is full (%d bytes); replace the "+
			"entries of single repositories with one for their organization", a.Bucket(), model.MaxMetaBytes)
	}
	if a.Public {
		err = a.checkEffect(row)
	}
	return row, err
}

// checkEffect returns conflict if other statements in the policy of a row override the admin's choice.
func (a Audience) checkEffect(row *messages.BucketRow) error {
	if !a.Public && (row.Policy == "" || row.Blocks("RestrictPublicBuckets")) {
		return nil
	}
	p, err := policy.Parse([]byte(row.Policy), a.Bucket())
	if err != nil {
		return err
	}
	const remedy = "change it with 'aws s3api put-bucket-policy'"
	policies := map[string]*policy.Policy{a.Bucket(): p.OpeningRepositories()}
	switch {
	case a.Public && !access.IsPublic(policies, a.Directory, a.Fact):
		return model.Errorf(model.CodeConflict, op, "a Deny in the policy of the bucket %s keeps %s private; %s",
			a.Bucket(), a.Directory, remedy)
	// An Allow that does not apply to the admin's request, or that opens only S3, still shows the files to somebody.
	case !a.Public && access.MayShowFiles(p, a.Directory):
		return model.Errorf(model.CodeConflict, op, "another statement in the policy of the bucket %s can still let "+
			"everybody read files of %s; %s", a.Bucket(), a.Directory, remedy)
	}
	return nil
}
