package s3

import (
	"cmp"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"tiercel/cluster/model"
	"tiercel/httpapi/s3/policy"
	"tiercel/httpapi/s3/s3err"
	"tiercel/messages"
)

const (
	maxBucketsListed = 10_000
	// maxBucketPages limits the search for buckets, because a tenant may have millions of files at its top.
	maxBucketPages = 100
)

type bucketEntry struct{ Name, CreationDate, BucketRegion string }

func regionOf(record *messages.FileRow) string {
	return cmp.Or(metaLocation.In(record.GetMeta()), Region)
}

// listBuckets lists the buckets that were created, and the directories of the tenant with valid bucket names.
func (r *request) listBuckets() error {
	text := cmp.Or(r.param("max-buckets"), strconv.Itoa(maxBucketsListed))
	most, err := strconv.Atoi(text)
	if err != nil || most < 1 || most > maxBucketsListed {
		return s3err.InvalidArgument("max-buckets", text,
			"Argument max-buckets must be an integer between 1 and 10000.")
	}
	prefix, after, region := r.param("prefix"), r.param("continuation-token"), r.param("bucket-region")
	if after != "" && !isBucketName(after) {
		return s3err.InvalidArgument("continuation-token", after, "The continuation token provided is incorrect")
	}
	records, err := r.findBuckets(prefix, after)
	if err != nil {
		return err
	}
	out := struct {
		Owner                     *owner
		Buckets                   struct{ Bucket []bucketEntry }
		ContinuationToken, Prefix string `xml:",omitempty"`
	}{Owner: r.owner(), Prefix: prefix}
	list := &out.Buckets.Bucket
	for _, name := range slices.Sorted(maps.Keys(records)) {
		entry := bucketEntry{name, timestamp(createdAt(records[name])), regionOf(records[name])}
		if !isBucketName(name) || !strings.HasPrefix(name, prefix) || name <= after ||
			region != "" && region != entry.BucketRegion {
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

// findBuckets returns the names that may be buckets, with their records. A plain directory has none.
func (r *request) findBuckets(prefix, after string) (map[string]*messages.FileRow, error) {
	records := make(map[string]*messages.FileRow)
	if !shortName.MatchString(prefix) {
		return records, nil
	}
	for _, dir := range []string{"/", bucketsDir} {
		next := dir + after
		for pages := 0; pages < maxBucketPages && next != ""; pages++ {
			page, err := r.entries(&messages.List{Prefix: dir + prefix, Delimiter: "/", After: next})
			if err != nil {
				return nil, err
			}
			for _, name := range page.Prefixes {
				records[strings.Trim(name, "/")] = nil
			}
			for _, file := range page.Files {
				if name, isRecord := strings.CutPrefix(file.Path, bucketsDir); isRecord {
					records[name] = file.Row
				}
			}
			next = page.Next
		}
	}
	return records, nil
}

func (r *request) headBucket() error {
	r.setHeader("x-amz-bucket-region", regionOf(r.record.row))
	return nil
}

func (r *request) getLocation() error {
	return r.reply("LocationConstraint", r.record.setting(metaLocation))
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
	case strings.Contains(r.bucket, ".-") || strings.Contains(r.bucket, "-."):
		return errBucketName.With("BucketName", r.bucket)
	case !shortName.MatchString(in.LocationConstraint):
		return s3err.New(http.StatusBadRequest, "InvalidLocationConstraint",
			"The specified location-constraint is not valid").With("LocationConstraint", in.LocationConstraint)
	}
	all, err := checkTags(in.Tags, maxBucketTags)
	if err != nil {
		return err
	}
	var meta model.Meta
	if meta.Set(metaTags, all.encode()); in.LocationConstraint != Region {
		meta.Set(metaLocation, in.LocationConstraint)
	}
	if err := r.addBucketACL(&meta); err != nil {
		return err
	}
	defer r.records.drop(bucketID{r.Tenant, r.bucket})
	if err = r.writeRecord(nil, meta); model.CodeOf(err) == model.CodePreconditionFailed {
		return s3err.New(http.StatusConflict, "BucketAlreadyOwnedByYou",
			"Your previous request to create the named bucket succeeded and you already own it.").
			With("BucketName", r.bucket)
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

// deleteBucket removes an empty bucket with its uploads and rules, so that a new one starts without them.
func (r *request) deleteBucket() error {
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
	if err := r.checkNoReleases(); err != nil {
		return err
	}
	err = r.abortAll()
	for _, rule := range slices.Backward(rules) {
		if err == nil && rule.Prefix != "/" {
			err = r.Store.SetVersioning(r.ctx, &messages.SetVersioning{Tenant: r.Tenant, Prefix: rule.Prefix})
		}
	}
	if err == nil {
		err = r.replaceLifecycle(nil)
	}
	if err != nil {
		return err
	}
	defer r.records.drop(bucketID{r.Tenant, r.bucket})
	if _, err = r.Store.Delete(r.ctx, r.Tenant, bucketsDir+r.bucket, nil); isNotFound(err) {
		return errNoBucket(r.bucket)
	}
	return r.noContent(err)
}

// checkNoReleases rejects the deletion of a bucket with releases, which would keep its space and reappear in the next
// bucket of that name.
func (r *request) checkNoReleases() error {
	page, err := r.entries(&messages.List{Prefix: model.ReleasesDir + r.bucket + "/", Limit: 1})
	if err != nil || len(page.Files) == 0 {
		return err
	}
	dir, _, _ := strings.Cut(strings.TrimPrefix(page.Files[0].Path, model.ReleasesDir), "/"+model.ReleaseSegment+"/")
	return s3err.New(http.StatusConflict, "BucketNotEmpty", "The bucket you tried to delete is not empty. "+
		"/%s/ has releases; delete them with 'tiercel release rm'.", dir).With("BucketName", r.bucket)
}
