package tiercel

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"slices"
	"strings"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

// InRelease returns a client whose Get, Gather, Head, List, Find, Holds and StatMany read a release, and whose Copy
// copies from it. release is a name, an id or api.LatestRelease. To read several files of one release, use the id that
// HoldRelease returns. Both clients share their connections; close only one of them.
func (c *Client) InRelease(release string) *Client {
	return &Client{core: c.core, tenant: c.tenant, release: release}
}

// postRelease sends a repeatable request below /releases.
func postRelease[T any](ctx context.Context, c *Client, op, route string, body any) (T, error) {
	return doJSON[T](ctx, c, order{
		op: op, method: http.MethodPost, path: "/releases" + route, body: body, repeatable: true,
	})
}

// Stage returns a new staging directory for the next release of a directory. Its path ends in "/". Fill it and pass it
// to Publish, or to Discard; a failed Publish keeps it. With r.Name, Stage checks the name, the condition and the
// permission to publish.
func (c *Client) Stage(ctx context.Context, r api.StagingRequest) (string, error) {
	staging, err := postRelease[api.Staging](ctx, c, "stage "+r.Directory, "/staging", r)
	return staging.Path, err
}

// Stagings returns the staging directories that the caller may discard, including those of unfinished pushes.
func (c *Client) Stagings(ctx context.Context) ([]string, error) {
	list, err := get[api.StagingList](ctx, c, "list staging areas", "/releases/staging", nil)
	return list.Paths, err
}

// Discard removes a directory that Stage has returned, with its files.
func (c *Client) Discard(ctx context.Context, staging string) error {
	return c.delete(ctx, &call{
		op: "discard " + staging, method: http.MethodDelete, path: "/releases/staging", query: given("path", staging),
	})
}

// publishTimePerFile extends the timeout of Publish. An idle node needs 0.2 ms, and a saturated one more than 1 ms.
const publishTimePerFile = 10 * time.Millisecond

// Publish creates a release atomically and makes it the current one. It returns conflict if the name exists with other
// content, and precondition_failed if a condition fails. A repeat succeeds and changes nothing.
func (c *Client) Publish(ctx context.Context, r api.PublishRequest) (api.Release, error) {
	return c.PublishReporting(ctx, r, func(api.HashProgress) {})
}

// PublishReporting is Publish. It calls report every few seconds while the server computes missing SHA-256s.
func (c *Client) PublishReporting(
	ctx context.Context, r api.PublishRequest, report func(api.HashProgress),
) (api.Release, error) {
	type response struct {
		api.Release
		api.HashProgress
	}
	// This lets the server respond before it has hashed all files, so that a long hashing does not look like a stall.
	r.Progress = true
	o := order{op: "publish " + r.Directory, method: http.MethodPost, path: "/releases", body: r, repeatable: true}
	if r.ExpectFiles != nil { // the steps after the hashing report no progress
		o.longer = time.Duration(*r.ExpectFiles) * publishTimePerFile
	}
	for {
		// A response has either the release or, with TotalBytes, the progress of the hashing. In the second case
		// nothing is published yet, and the request must be repeated.
		got, err := doJSON[response](ctx, c, o)
		if err != nil || got.TotalBytes == 0 {
			return got.Release, err
		}
		report(got.HashProgress)
	}
}

// Activate makes an existing release the current one, and the directory's content equal to it. Without IfCurrent it
// is not retried if its outcome is unknown, because a late repeat could undo a newer release.
func (c *Client) Activate(ctx context.Context, r api.ActivateRequest) (api.Release, error) {
	return doJSON[api.Release](ctx, c, order{
		op: "activate " + r.Directory, method: http.MethodPost, path: "/releases/activate", body: r,
		repeatable: r.IfCurrent != nil,
	})
}

// KeepRelease sets whether a release is exempt from lifecycle rules.
func (c *Client) KeepRelease(ctx context.Context, directory, name string, keep bool) (api.Release, error) {
	return postRelease[api.Release](ctx, c, "keep "+directory, "/keep",
		api.KeepRequest{Directory: directory, Name: name, Keep: keep})
}

// TagRelease gives a release a further name. It returns conflict if the tag means another release, unless Move is set.
// A move is not retried if its outcome is unknown, because a late repeat could undo a newer one.
func (c *Client) TagRelease(ctx context.Context, r api.TagRequest) (api.Release, error) {
	return doJSON[api.Release](ctx, c, order{
		op: "tag " + r.Directory, method: http.MethodPost, path: "/releases/tags", body: r, repeatable: !r.Move,
	})
}

// SetBranch creates or moves a branch. It returns precondition_failed if the branch has another head than r.IfCurrent.
func (c *Client) SetBranch(ctx context.Context, r api.BranchRequest) (api.Release, error) {
	return postRelease[api.Release](ctx, c, "branch "+r.Directory, "/branches", r)
}

// DeleteBranch removes a branch. Its releases stay.
func (c *Client) DeleteBranch(ctx context.Context, directory, branch string) error {
	return c.delete(ctx, &call{
		op: "delete branch of " + directory, method: http.MethodDelete, path: "/releases/branches",
		query: given("directory", directory, "branch", branch),
	})
}

// UntagRelease removes a tag. The release stays.
func (c *Client) UntagRelease(ctx context.Context, directory, tag string) error {
	return c.delete(ctx, &call{
		op: "untag " + directory, method: http.MethodDelete, path: "/releases/tags",
		query: given("directory", directory, "tag", tag),
	})
}

// Releases returns the releases of a directory, newest first.
func (c *Client) Releases(ctx context.Context, directory string) (api.ReleaseList, error) {
	return get[api.ReleaseList](ctx, c, "list releases of "+directory, "/releases", given("directory", directory))
}

// Address is the read-only directory of a release, such as /models/llm@v2.
type Address struct {
	Root    string // without a last slash
	Release api.Release
}

// Real returns the path in the release's directory for a path at the address.
func (a *Address) Real(path string) string {
	return strings.TrimSuffix(a.Release.Directory, "/") + strings.TrimPrefix(path, a.Root)
}

// Shown is the inverse of Real. It returns other paths unchanged, and all if a is nil.
func (a *Address) Shown(path string) string {
	if a == nil || !strings.HasPrefix(path, a.Release.Directory) {
		return path
	}
	return a.Root + "/" + path[len(a.Release.Directory):]
}

// AddressOf returns the address with which a path begins, or nil for a plain path. Only a path with "@" needs a
// request. Read the files with InRelease and Address.Real.
func (c *Client) AddressOf(ctx context.Context, path string) (*Address, error) {
	if !strings.Contains(path, "@") {
		return nil, nil
	}
	list, err := get[api.ReleaseList](ctx, c, "resolve "+path, "/releases", given("directory", path, "address", "true"))
	if err != nil || len(list.Releases) == 0 {
		return nil, err
	}
	dir := strings.TrimSuffix(list.Releases[0].Directory, "/")
	// For /models/llm@v2/a.bin, dir is /models/llm and ref is "@v2".
	ref, _, _ := strings.Cut(strings.TrimPrefix(path, dir), "/")
	return &Address{Root: dir + ref, Release: list.Releases[0]}, nil
}

// DiffReleases returns the files that differ between two releases of a directory.
func (c *Client) DiffReleases(ctx context.Context, directory, from, to string) (api.ReleaseDiff, error) {
	return get[api.ReleaseDiff](ctx, c, "compare releases of "+directory, "/releases/diff",
		given("directory", directory, "from", from, "to", to))
}

// Image returns the state of the container image of a release. It starts no work.
func (c *Client) Image(ctx context.Context, directory, name string) (api.Image, error) {
	return get[api.Image](ctx, c, "find image of "+directory, "/releases/image",
		given("directory", directory, "name", name))
}

// RequestImage makes the cluster compute the digests of a release's image, as a first pull does. It does not wait: call
// it again while the state is api.ImageBuilding.
func (c *Client) RequestImage(ctx context.Context, directory, name string) (api.Image, error) {
	return postRelease[api.Image](ctx, c, "request image of "+directory, "/image",
		api.ImageRequest{Directory: directory, Name: name})
}

// DeleteRelease deletes a release. The directory's plain files stay.
func (c *Client) DeleteRelease(ctx context.Context, directory, name string) error {
	return c.delete(ctx, &call{
		op: "delete release of " + directory, method: http.MethodDelete, path: "/releases",
		query: given("directory", directory, "name", name),
	})
}

// endLeaseTimeout bounds the request that ends a lease. If it fails, the lease expires.
const endLeaseTimeout = 3 * time.Second

// HoldRelease resolves a name, an id or api.LatestRelease for a directory or a path in it, and keeps that release
// readable by its id even if it is deleted. It renews the lease in the background. The caller must call end.
func (c *Client) HoldRelease(ctx context.Context, path, name string) (release api.Release, end func(), err error) {
	op := "find release of " + path
	lease, err := postRelease[api.Lease](ctx, c, op, "/leases", api.LeaseRequest{Directory: path, Name: name})
	if err != nil {
		return release, nil, err
	}
	// Renew by id, because the name may come to mean another release.
	renewal := api.LeaseRequest{Directory: lease.Release.Directory, Name: lease.Release.ID, Lease: lease.Lease}
	held, stop := context.WithCancel(ctx)
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		// After a failed renewal the next one is still in time. If the lease is lost, the reads report it.
		for sleep(held, time.Duration(max(lease.Seconds, 1))*time.Second/4) {
			_, _ = postRelease[api.Lease](held, c, op, "/leases", renewal)
		}
	}()
	return lease.Release, func() {
		stop()
		<-stopped
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), endLeaseTimeout)
		defer cancel()
		_ = c.delete(ctx, &call{
			op: op, method: http.MethodDelete, path: "/releases/leases",
			query: given("directory", renewal.Directory, "id", renewal.Name, "lease", renewal.Lease),
		})
	}, nil
}

// readsRelease reports whether a call of c reads a release. needsCheck serves here as the test for a read. It does not
// cover /batch/stat.
func (c *Client) readsRelease(k *call) bool {
	return c.release != "" && (k.needsCheck() || k.path == "/batch/stat")
}

// Manifest has files of a release with their SHA-256s, in the byte order of their paths.
type Manifest []api.FileDetails

func (m Manifest) find(path string) (api.FileDetails, bool) {
	i, found := slices.BinarySearchFunc(m, path, func(f api.FileDetails, path string) int {
		return strings.Compare(f.Path, path)
	})
	if !found {
		return api.FileDetails{}, false
	}
	return m[i], true
}

// Digest returns the digest of a release of dir that has exactly these files, or "" if there can be no such release.
func (m Manifest) Digest(dir string) (digest string) {
	for _, f := range m {
		relative, inside := strings.CutPrefix(f.Path, dir)
		sum, err := hex.DecodeString(f.SHA256)
		if !inside || err != nil || len(sum) != sha256.Size {
			return ""
		}
		digest = model.AddToDigest(digest, relative, uint64(f.SizeBytes), sum)
	}
	return digest
}

// Manifest returns the files below a prefix as the server states them. c must come from InRelease.
func (c *Client) Manifest(ctx context.Context, prefix string) (m Manifest, err error) {
	op := "list " + prefix
	var paths []string
	for e, err := range c.List(ctx, prefix, "") {
		if err != nil {
			return nil, err
		}
		if len(paths) == model.MaxReleaseFiles {
			return nil, model.Errorf(model.CodeCorrupt, op, "the server lists more files than a release can have")
		}
		// The listing has no delimiter, so each entry is a file. It lacks the hashes, which StatMany adds below.
		paths = append(paths, e.File.Path)
	}
	for chunk := range slices.Chunk(paths, model.MaxListLimit) {
		files, err := c.StatMany(ctx, chunk)
		if err != nil {
			return nil, err
		}
		// The files were just listed, so one that StatMany leaves out is taken to be one that the token may not read.
		if len(files) != len(chunk) {
			return nil, model.Errorf(model.CodePermissionDenied, op, "this token may not read some of the files")
		}
		m = append(m, files...)
	}
	return m, nil
}

// Verified lists all files of a release, and returns corrupt unless they give r.ID. The returned client is that of
// InRelease, but its Get and Gather accept only the listed content. The caller must compare r.ID with the id that it
// expects.
func (c *Client) Verified(ctx context.Context, r api.Release) (*Client, Manifest, error) {
	in := c.InRelease(r.ID)
	m, err := in.Manifest(ctx, r.Directory)
	if err != nil {
		return nil, nil, err
	}
	digest := m.Digest(r.Directory)
	// The id of a release is a hash over its files, parent and message, so it vouches for the whole list.
	if digest == "" || model.CommitID(r.Directory, digest, r.Parent, r.Message) != r.ID {
		return nil, nil, model.Errorf(model.CodeCorrupt, "verify "+r.Directory,
			"the files that the server lists do not have the id %s; the server or a proxy has changed them", r.ID)
	}
	in.manifest = m
	return in, m, nil
}
