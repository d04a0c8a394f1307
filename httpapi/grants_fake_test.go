package httpapi

import (
	"context"
	"strings"
	"sync/atomic"

	"tiercel/cluster/access/policy"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// The files that the tests of grants ask for.
const (
	modelDir   = "/models/llm/"
	modelFile  = modelDir + "f"
	otherDir   = "/models/llm2/"
	otherFile  = otherDir + "f"
	datasetDir = "/datasets/llm/"
	uploadName = "up0123456789abcdef0123456789abcdef"
)

// tripwire is a gateway that notes when a request reaches files, and then fails it. It has one rule of each kind, one
// upload and one staging area, all in modelDir.
type tripwire struct {
	*fakeGateway
	reached  atomic.Bool
	policies map[string]*policy.Policy
	failure  error             // of reading the policies
	release  *messages.Release // if set, each change of a release succeeds with it
}

func (g *tripwire) All(context.Context, string) (map[string]*policy.Policy, error) {
	return g.policies, g.failure
}

func (*tripwire) Forget(_, _ string) {}

func (g *tripwire) trip() error {
	g.reached.Store(true)
	return model.Errorf(model.CodeConflict, "test", "reached")
}

func (g *tripwire) Barrier(context.Context, string) error { return g.trip() }

func (g *tripwire) ChangeBucket(context.Context, *messages.ChangeBucket) error { return g.trip() }

func (g *tripwire) SetXetEntry(context.Context, *messages.SetXetEntry) error { return g.trip() }

func (g *tripwire) Query(_ context.Context, q *messages.Query) (*messages.QueryReply, error) {
	reply := &messages.QueryReply{}
	switch k := q.Kind.(type) {
	case *messages.Query_Versioning:
		reply.Versioning = &messages.VersioningRules{Rules: []*messages.VersioningRow{{Prefix: modelDir}}}
	case *messages.Query_Feeds:
		reply.Feeds = &messages.FeedsPage{Feeds: []*messages.Feed{{Row: &messages.FeedRow{Prefix: modelDir}}}}
	case *messages.Query_Buckets:
		reply.Buckets = &messages.BucketsPage{}
	case *messages.Query_Stagings:
		reply.Stagings = &messages.StagingsPage{Areas: []string{model.StagingAddress(modelDir, 1, jobAsOwner)}}
	case *messages.Query_Repository:
		reply.Repository = &messages.RepositoryPage{Directories: []string{modelDir}}
	case *messages.Query_ReleaseDirectories:
		reply.ReleaseDirectories = &messages.ReleaseDirectories{Directories: []string{modelDir}}
	case *messages.Query_CurrentReleases: // without an id, so no metadata is read
		reply.Releases = &messages.ReleasesPage{}
		for _, dir := range []string{modelDir, datasetDir} {
			if strings.HasPrefix(dir, k.CurrentReleases.Prefix) {
				reply.Releases.Releases = append(reply.Releases.Releases, &messages.Release{Directory: dir})
			}
		}
	case *messages.Query_Uploads:
		reply.Uploads = &messages.UploadsPage{Uploads: []*messages.ListedUpload{{
			Ref: &messages.MultipartRef{Name: uploadName},
			Row: &messages.MultipartRow{Path: modelFile, File: &messages.FileRow{Version: 1}},
		}}}
	default:
		return nil, g.trip()
	}
	return reply, nil
}

func (g *tripwire) List(_ context.Context, req *messages.List) (*messages.ListReply, error) {
	if req.Prefix == "/" && req.After == "/" { // a search for buckets
		return &messages.ListReply{Prefixes: []string{"/datasets/"}}, nil
	}
	return nil, g.trip()
}

func (g *tripwire) PutBatch(
	_ context.Context, req *model.BatchRequest, _ func(int, string, *messages.PutReply, error),
) error {
	it, err := req.Next()
	if err == nil && it.Err == nil {
		return g.trip()
	}
	return err
}

func (g *tripwire) Lifecycle(context.Context, string, string) ([]*messages.LifecycleRule, error) {
	return []*messages.LifecycleRule{{Prefix: modelDir}}, nil
}

func (g *tripwire) EncodingRules(context.Context, string) ([]*messages.EncodingRule, error) {
	return []*messages.EncodingRule{{Prefix: modelDir}}, nil
}

func (g *tripwire) SetVersioning(context.Context, *messages.SetVersioning) error { return g.trip() }

func (g *tripwire) Put(context.Context, *model.PutRequest) (*messages.PutReply, error) {
	return nil, g.trip()
}

func (g *tripwire) Stat(context.Context, string, string, bool) (*messages.StatReply, error) {
	return nil, g.trip()
}

func (g *tripwire) StatVersion(context.Context, string, string, uint64, bool) (*messages.StatReply, error) {
	return nil, g.trip()
}

func (g *tripwire) Delete(context.Context, string, string, *messages.Conditions) (*messages.CommandResult, error) {
	return nil, g.trip()
}

func (g *tripwire) Move(context.Context, string, string, string, bool) (*messages.CommandResult, error) {
	return nil, g.trip()
}

func (g *tripwire) Copy(context.Context, string, string, string, bool) (*messages.PutReply, error) {
	return nil, g.trip()
}

func (g *tripwire) Retier(context.Context, *model.RetierRequest) (*model.RetierResult, error) {
	return nil, g.trip()
}

func (g *tripwire) LifecycleEffect(context.Context, *messages.SetLifecycle) (*messages.LifecycleEffect, error) {
	return nil, g.trip()
}

func (g *tripwire) EstimateEncoding(context.Context, *messages.SetEncoding) (*messages.EncodingEstimate, error) {
	return nil, g.trip()
}

func (g *tripwire) SetFeed(context.Context, *messages.SetFeed) (*messages.CommandResult, error) {
	return nil, g.trip()
}

func (g *tripwire) SetLifecycle(context.Context, *messages.SetLifecycle) (int, error) {
	return 0, g.trip()
}

func (g *tripwire) SetEncoding(context.Context, *messages.SetEncoding) (bool, error) {
	return false, g.trip()
}

func (g *tripwire) ChangeMultipart(context.Context, *messages.ChangeMultipart) (*messages.CommandResult, error) {
	return nil, g.trip()
}

func (g *tripwire) ChangeRelease(context.Context, *messages.ChangeRelease) (*messages.CommandResult, error) {
	if g.release != nil {
		return &messages.CommandResult{Release: g.release}, nil
	}
	return nil, g.trip()
}

func (g *tripwire) MoveDirectory(context.Context, *messages.MoveDirectory) (*messages.CommandResult, error) {
	return nil, g.trip()
}

func (g *tripwire) ChangeVersion(context.Context, *messages.ChangeVersion) (*messages.CommandResult, error) {
	return nil, g.trip()
}
