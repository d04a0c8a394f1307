package request

import (
	"cmp"
	"strconv"
	"time"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/parse"
)

// Tenant returns the tenant of a request whose route has Need.Tenant. authorize has validated it.
func (c *Call) Tenant() string {
	if c.Who != nil && !c.Who.Cluster() {
		return c.Who.Tenant
	}
	return cmp.Or(string(c.Headers.Tenant), model.DefaultTenant)
}

// FilePath returns the tenant and the path of a request's file.
func (c *Call) FilePath(check func(string) error) (tenant, path string, err error) {
	if path, err = parse.DecodePath(c.Path[len(BasePath)+len("/files"):], check); err != nil {
		return "", "", err
	}
	// check may accept the longer paths of S3 objects. If no such file exists, fail reports the path as too long.
	c.longPath = len(path) > model.MaxPathBytes
	if c.HTTP.IsGet() || c.HTTP.IsHead() {
		return c.Tenant(), path, parse.CheckReadable(path)
	}
	return c.Tenant(), path, parse.CheckWritable(path)
}

// Limit returns the query parameter "limit", from 1 to most, or usual if it is absent.
func (c *Call) Limit(usual, most uint32) (uint32, error) {
	text, given := c.Params["limit"]
	if !given {
		return usual, nil
	}
	limit, err := strconv.ParseUint(text, 10, 32)
	if err != nil || limit < 1 || limit > uint64(most) {
		return 0, parse.BadQuery("the limit %q must be a number from 1 to %d", parse.Clip(text), most)
	}
	return uint32(limit), nil
}

// Lifetime returns the field "expires_in_seconds" of a body, or 0 if it is absent.
func Lifetime(f *parse.Fields) time.Duration {
	seconds := f.Count("expires_in_seconds")
	f.Require(!f.Has("expires_in_seconds") || (seconds > 0 && seconds <= access.MaxLifetimeSeconds),
		`"expires_in_seconds" must be from 1 to %d`, int64(access.MaxLifetimeSeconds))
	return time.Duration(seconds) * time.Second
}
