package s3

import (
	"cmp"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"time"

	"tiercel/cluster/access/policy"
	"tiercel/cluster/model"
	"tiercel/httpapi/s3/s3err"
	"tiercel/internal/data/buckets"
	"tiercel/internal/data/pending"
	"tiercel/internal/env"
	"tiercel/messages"
)

const maxBucketsListed = 10_000

var errBucketExists = s3err.New(http.StatusConflict, "BucketAlreadyOwnedByYou",
	"Your previous request to create the named bucket succeeded and you already own it.")

type bucketEntry struct{ Name, CreationDate, BucketRegion string }

func regionOf(row *bucketRow) string {
	return cmp.Or(row.GetLocation(), Region)
}

// listBuckets lists the buckets that were created, and the directories of the tenant with valid bucket names.
func (r *request) listBuckets() error {
	text := cmp.Or(r.param("max-buckets"), strconv.Itoa(maxBucketsListed))
	most, err := strconv.Atoi(text)
	if err != nil || most < 1 || most > maxBucketsListed {
		return s3err.InvalidArgument("max-buckets", text,
			"Argument max-buckets must be an integer between 1 and 10000.")
	}
	prefix := r.param("prefix")
	after := r.param("continuation-token")
	region := r.param("bucket-region")
	if after != "" && !model.IsBucketName(after) {
		return s3err.InvalidArgument("continuation-token", after, "The continuation token provided is incorrect")
	}
	var found []*messages.NamedBucket
	// No bucket can have any other prefix, so the list is then empty.
	if shortName.MatchString(prefix) {
		if found, err = buckets.List(r.ctx, r.Store, r.Who, r.Tenant, prefix, after); err != nil {
			return err
		}
	}
	out := struct {
		Owner                     *owner
		Buckets                   struct{ Bucket []bucketEntry }
		ContinuationToken, Prefix string `xml:",omitempty"`
	}{Owner: r.owner(), Prefix: prefix}
	list := &out.Buckets.Bucket
	for _, b := range found {
		created := time.Unix(b.Row.GetCreatedUnixMs()/1000, 0).UTC()
		entry := bucketEntry{b.Name, timestamp(created), regionOf(b.Row)}
		if region != "" && region != entry.BucketRegion {
			continue
		}
		if len(*list) == most {
			out.ContinuationToken = (*list)[most-1].Name
			break
		}
		*list = append(*list, entry)
	}
	return r.reply("ListAllMyBucketsResult", out)
}

func (r *request) headBucket() error {
	r.setHeader("x-amz-bucket-region", regionOf(r.record.row))
	return nil
}

func (r *request) getLocation() error {
	return r.reply("LocationConstraint", r.record.row.GetLocation())
}

// shortName matches the names of locations, and the prefixes of all bucket names.
var shortName = regexp.MustCompile(`^[A-Za-z0-9_.-]{0,64}$`)

// createBucket creates a bucket. A directory that is already there becomes one with its files. The location is only a
// label, which tools such as Terraform read back.
func (r *request) createBucket() error {
	var in struct {
		LocationConstraint string
		Tags               []tag `xml:"Tags>Tag"`
	}
	if len(r.document) > 0 {
		if err := r.decode("CreateBucketConfiguration", &in); err != nil {
			return err
		}
	}
	switch {
	case buckets.CheckName(r.bucket) != nil:
		return errBucketName.With("BucketName", r.bucket)
	case !shortName.MatchString(in.LocationConstraint):
		return s3err.New(http.StatusBadRequest, "InvalidLocationConstraint",
			"The specified location-constraint is not valid").With("LocationConstraint", in.LocationConstraint)
	}
	all, err := checkTags(in.Tags, maxBucketTags)
	if err != nil {
		return err
	}
	row := &bucketRow{Tags: all.encode()}
	// As in S3, a bucket in the default region has an empty location.
	if in.LocationConstraint != Region {
		row.Location = in.LocationConstraint
	}
	if err := r.addBucketACL(row); err != nil {
		return err
	}
	if err := r.mayCreateWith(row); err != nil {
		return err
	}
	if r.asksForLock() { // that takes two commands, and a retry would take a bucket without its lock for a success
		r.ctx = env.WithoutClient(r.ctx)
	}
	err = buckets.Create(r.ctx, r.Store, r.Tenant, r.bucket, row)
	// Also after an error, because the command may have been applied.
	r.Buckets.drop(bucketID{r.Tenant, r.bucket})
	if model.ReasonOf(err) == buckets.ReasonExists {
		return errBucketExists.With("BucketName", r.bucket)
	}
	if err == nil {
		err = r.lockNewBucket()
	}
	if err == nil {
		r.setHeader("Location", "/"+r.bucket)
		r.setHeader("x-amz-bucket-arn", policy.ARNPrefix+r.bucket)
	}
	return err
}

// mayCreateWith checks the action of each setting that CreateBucket includes.
func (r *request) mayCreateWith(row *bucketRow) error {
	check := func(included bool, action string) error {
		if !included {
			return nil
		}
		return r.require(need{action: action, grants: model.ActionConfigure}, r.object)
	}
	if err := check(row.Tags != "", "PutBucketTagging"); err != nil {
		return err
	}
	if err := check(row.PublicRead, "PutBucketAcl"); err != nil {
		return err
	}
	if err := check(row.Ownership != "", "PutBucketOwnershipControls"); err != nil {
		return err
	}
	if err := check(r.asksForLock(), "PutBucketObjectLockConfiguration"); err != nil {
		return err
	}
	return check(r.asksForLock(), "PutBucketVersioning")
}

// deleteBucket removes an empty bucket with its uploads and rules, so that a new one starts without them.
func (r *request) deleteBucket() error {
	b, err := r.readRecord(r.bucket)
	// Deleting the bucket deletes its policy. That must not be a way to remove a Deny that the caller may not change.
	if err == nil && b.policy != nil && b.policy.HasDeny() {
		err = r.mayChangePolicy(b)
	}
	if err != nil {
		return err
	}
	empty, err := r.isEmpty(r.bucket)
	if err != nil {
		return err
	}
	rules, err := r.versioningRules()
	if err != nil {
		return err
	}
	if !empty {
		text := "The bucket you tried to delete is not empty."
		if len(rules) > 0 {
			text += " You must delete all versions in the bucket."
		}
		return s3err.New(http.StatusConflict, "BucketNotEmpty", "%s", text).With("BucketName", r.bucket)
	}
	if err := r.mayDeleteSettings(b); err != nil {
		return err
	}
	if err := r.checkNoReleases(); err != nil {
		return err
	}
	if err := r.checkNoStaging(); err != nil {
		return err
	}
	// Remove the versioning rules, the inner ones first; a SetVersioning without a state removes one. The rule of "/"
	// is the whole tenant's, and stays.
	for _, rule := range slices.Backward(rules) {
		if err == nil && rule.Prefix != "/" {
			err = r.Store.SetVersioning(r.ctx,
				&messages.SetVersioning{Tenant: r.Tenant, Prefix: rule.Prefix, ByAdmin: r.isAdmin()})
		}
	}
	if err == nil {
		err = r.replaceLifecycle(nil)
	}
	if err != nil {
		return err
	}
	// The checks above were about b, so delete the row only if it still has that version. A nil row deletes the bucket.
	switch err = r.writeBucket(nil, new(b.row.GetVersion())); {
	case isNotFound(err):
		return errNoBucket(r.bucket)
	case model.CodeOf(err) == model.CodePreconditionFailed:
		_, err = r.readRecord(r.bucket) // it may be gone
		if err != nil {
			return err
		}
		return model.Errorf(model.CodeConflict, "delete bucket", "it has just changed; try again")
	case err == nil: // last, so that a failure leaves no bucket without its encryption
		r.ctx = env.WithoutClient(r.ctx)
		err = r.forgetEncryption()
	}
	return r.noContent(err)
}

// checkNoReleases rejects the deletion of a bucket with releases, which would keep its space and reappear in the next
// bucket of that name.
func (r *request) checkNoReleases() error {
	page, err := messages.Ask(r.ctx, r.Store, r.Tenant,
		&messages.ReleaseDirectoriesQuery{Prefix: "/" + r.bucket + "/", Limit: 1})
	if err != nil || len(page.Directories) == 0 {
		return err
	}
	return s3err.New(http.StatusConflict, "BucketNotEmpty", "The bucket you tried to delete is not empty. "+
		"%s has releases; delete them with 'tiercel release rm'.", page.Directories[0]).With("BucketName", r.bucket)
}

// checkNoStaging rejects the deletion of a bucket with a staging area. No listing of the bucket shows its files, and
// the caller may lack the right to delete them.
func (r *request) checkNoStaging() error {
	page, err := messages.Ask(r.ctx, r.Store, r.Tenant, &messages.StagingsQuery{Prefix: "/" + r.bucket + "/"})
	// An index area is the hub's cache of Xet hashes. It belongs to no push, so it does not keep the bucket alive.
	areas := slices.DeleteFunc(page.GetAreas(), pending.IsIndexArea)
	if err != nil || len(areas) == 0 {
		return err
	}
	return s3err.New(http.StatusConflict, "BucketNotEmpty", "The bucket you tried to delete is not empty. "+
		"A release is being staged; discard it with DELETE /api/v1/storage/releases/staging?path=%s",
		areas[0]).With("BucketName", r.bucket)
}
