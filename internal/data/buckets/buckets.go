package buckets

import (
	"context"
	"maps"
	"slices"
	"strings"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// MaxPages limits the search for buckets, because a tenant may have millions of files at its top.
const MaxPages = 100

// ReasonExists is the reason of the error for a bucket that was created before.
const ReasonExists = "bucket_exists"

// Store is what this package needs of the node behind it.
type Store interface {
	messages.Querier
	List(ctx context.Context, req *messages.List) (*messages.ListReply, error)
	ChangeBucket(ctx context.Context, change *messages.ChangeBucket) error
}

// CheckName returns invalid_argument unless a new bucket may have this name.
func CheckName(name string) error {
	if model.IsNewBucketName(name) {
		return nil
	}
	return model.Errorf(model.CodeInvalidArgument, "create bucket", "the name of a bucket has 3 to 63 of a-z, 0-9, "+
		`"-" and ".". Each part between dots begins and ends with a letter or a digit, and it is no IP address`)
}

// Create creates a bucket with the settings in row. A directory of that name becomes the bucket, with its files. It
// returns conflict (ReasonExists) if the bucket was created before.
func Create(ctx context.Context, store Store, tenant, name string, row *messages.BucketRow) error {
	if err := CheckName(name); err != nil {
		return err
	}
	// IfVersion 0 means that the bucket must have no row yet.
	err := store.ChangeBucket(ctx, &messages.ChangeBucket{Tenant: tenant, Name: name, Row: row, IfVersion: new(uint64)})
	if model.CodeOf(err) == model.CodePreconditionFailed {
		return model.Errorf(model.CodeConflict, "create bucket", "the bucket %s already exists", name).
			With(model.DetailReason, ReasonExists)
	}
	return err
}

// List returns the buckets in which who has a grant, by name, if their names have a prefix and sort after `after`. A
// directory with a valid name counts as a bucket, and has no row.
func List(
	ctx context.Context, store Store, who *model.Principal, tenant, prefix, after string,
) (found []*messages.NamedBucket, _ error) {
	rows := make(map[string]*messages.BucketRow)
	// Collect the top-level directories first, and then the buckets with a row, which may be empty. After MaxPages of
	// either, the rest is left out without an error.
	for n, next := 0, "/"+after; n < MaxPages && next != ""; n++ {
		page, err := store.List(ctx, &messages.List{
			Header: &messages.Header{CheckedOnly: true}, Tenant: tenant, Prefix: "/" + prefix, Delimiter: "/",
			After: next, Limit: model.MaxListLimit,
		})
		if err != nil {
			return nil, err
		}
		for _, name := range page.Prefixes {
			rows[strings.Trim(name, "/")] = nil
		}
		next = page.Next
	}
	for n, next := 0, after; n == 0 || (n < MaxPages && next != ""); n++ {
		page, err := messages.Ask(ctx, store, tenant, &messages.BucketsQuery{NamePrefix: prefix, After: next})
		if err != nil {
			return nil, err
		}
		for _, b := range page.GetBuckets() {
			rows[b.Name] = b.Row
		}
		next = page.GetNext()
	}
	for _, name := range slices.Sorted(maps.Keys(rows)) {
		// The listing after "/a" includes the directory "/a/" itself, so after is applied again. A grant on any path
		// inside a bucket is enough to see its name.
		if model.IsBucketName(name) && strings.HasPrefix(name, prefix) && name > after &&
			access.GrantedWithin(who, "/"+name+"/") != 0 {
			found = append(found, &messages.NamedBucket{Name: name, Row: rows[name]})
		}
	}
	return found, nil
}
