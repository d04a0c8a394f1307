package files

import (
	"github.com/valyala/fasthttp"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/render"
	"tiercel/httpapi/request"
	"tiercel/internal/data/buckets"
	"tiercel/messages"
)

// CreateBucket answers POST /buckets: 201 with the bucket's name.
func CreateBucket(c *request.Call) error {
	f := c.ReadObject("name")
	name := requiredText(f, "name")
	f.Check(buckets.CheckName(name))
	if f.Err != nil {
		return f.Err
	}
	if err := c.Authorize(access.CreateBucket, access.Tree, "/"+name+"/"); err != nil {
		return err
	}
	if err := buckets.Create(c.Context(), c.Env.Gateway, c.Tenant(), name, &messages.BucketRow{}); err != nil {
		return err
	}
	return c.AnswerValueAs(fasthttp.StatusCreated, api.Bucket{Name: name})
}

// ListBuckets answers GET /buckets with a page of the buckets that S3 lists for the caller.
func ListBuckets(c *request.Call) error {
	const scope = "buckets"
	limit, err := c.Limit(model.MaxListLimit, model.MaxListLimit)
	if err != nil {
		return err
	}
	after := ""
	if cursor := c.Params["cursor"]; cursor != "" {
		if after, err = parse.DecodeCursor(cursor, c.Tenant(), "", scope); err != nil {
			return err
		}
		if !model.IsBucketName(after) {
			return parse.BadQuery("the cursor is not one of this listing")
		}
	}
	if err := c.DecideEach(); err != nil {
		return err
	}
	found, err := buckets.List(c.Context(), c.Env.Gateway, c.Who, c.Tenant(), "", after)
	if err != nil {
		return err
	}
	out := api.BucketList{Buckets: []api.Bucket{}}
	if len(found) > int(limit) {
		found = found[:limit]
		out.NextCursor = parse.EncodeCursor(c.Tenant(), "", scope, found[limit-1].Name)
	}
	for _, b := range found {
		bucket := api.Bucket{Name: b.Name}
		// A bucket that began as a plain directory has no time of creation.
		if ms := b.Row.GetCreatedUnixMs(); ms > 1 { // 1 marks a directory that S3 has given settings
			bucket.CreatedAt = render.OptionalTimestamp(ms)
		}
		out.Buckets = append(out.Buckets, bucket)
	}
	return c.AnswerValue(out)
}
