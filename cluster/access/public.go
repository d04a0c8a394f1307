package access

import (
	"strings"

	"tiercel/cluster/access/policy"
	"tiercel/cluster/model"
)

// A repository is public if an admin's bucket policy lets everybody read and list all of it over S3, including its old
// versions. S3 treats releases as versions, so the hub and the registry then show no file that S3 would not show. A
// policy that allows only s3:GetObject, as for a web site, opens no release (decision 132).

var (
	publicObjectActions = []string{s3Get, s3GetVersion}
	publicBucketActions = []string{List.Like.Bucket, ListVersions.Like.Bucket}
)

// IsPublic reports whether everybody may read a directory, or a file, as a part of a public repository. fact is as in
// Request.
func IsPublic(policies map[string]*policy.Policy, path string, fact func(key string) (string, bool)) bool {
	bucket, _, inBucket := strings.Cut(strings.TrimPrefix(path, "/"), "/")
	p := policies[bucket]
	if !inBucket || p == nil || !p.OpensRepositories() || model.StagingOf(path) != "" ||
		model.InRecordsDir(path) || strings.HasPrefix(path, model.LostFoundDir) {
		return false
	}
	// A file is public only with all of its directory.
	key := KeyOf(bucket, path[:strings.LastIndexByte(path, '/')+1])
	unknown := new(Equivalent).unknown
	allows := func(a *policy.Attempt, tree bool) bool {
		return p.MustAllow(a, tree, unknown) && !p.MayDeny(a, tree, unknown)
	}
	for _, action := range publicObjectActions {
		if !allows(&policy.Attempt{Action: action, Resource: policy.ARNPrefix + bucket + "/" + key, Fact: fact}, true) {
			return false
		}
	}
	for _, action := range publicBucketActions {
		list := &policy.Attempt{Action: action, Resource: policy.ARNPrefix + bucket, Fact: listing(key, fact)}
		if !allows(list, false) {
			return false
		}
	}
	return true
}

// MayBePublic reports whether some caller without a token, as from another network, might read a repository through
// the hub. It is not the opposite of IsPublic, which concerns one request.
func MayBePublic(policies map[string]*policy.Policy, dir string) bool {
	p := policies[bucketOf(dir)]
	return p != nil && p.OpensRepositories() && mayAllow(p, s3Get, dir) && mayAllow(p, s3GetVersion, dir)
}

// MayShowFiles reports whether a policy might let a caller without a key read any file of a directory, even if only
// over S3.
func MayShowFiles(p *policy.Policy, dir string) bool {
	return mayAllow(p, s3Get, dir) || mayAllow(p, s3GetVersion, dir)
}

func mayAllow(p *policy.Policy, action, dir string) bool {
	bucket := bucketOf(dir)
	return p.MayAllowEverybody(action, policy.ARNPrefix+bucket+"/"+KeyOf(bucket, dir))
}

func bucketOf(dir string) string {
	bucket, _, _ := strings.Cut(dir[1:], "/")
	return bucket
}

// readsPublic reports whether a request only reads a public repository, and no Deny for its caller applies.
func (r *Request) readsPublic() bool {
	if !r.PublicRepositories || r.Like == nil || r.Actions != model.ActionRead || r.Scope == Somewhere ||
		!IsPublic(r.Policies, r.Path, r.Fact) {
		return false
	}
	_, denied := r.deniedAnywhere()
	return denied == ""
}

// SetPublic returns the text of a bucket's policy, which may be empty, with or without the statements that make a
// directory of that bucket public. It changes no other statement, so the caller must check the result.
func SetPublic(text, dir string, public bool) (string, error) {
	bucket := bucketOf(dir)
	return policy.SetPublicPrefix(text, bucket, KeyOf(bucket, dir), public, publicObjectActions, publicBucketActions)
}
