package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/release"
	"tiercel/httpapi/api"
	"tiercel/httpapi/hub"
)

// This file combines each kind of ref, each way to end it, and each route that takes a ref (invariant 26).

// refRoute is a request with the placeholders {dir}, {repo}, {path} and {ref}. control is the kind of ref with which
// it must succeed; if that is not set, a branch.
type refRoute struct {
	method, path, body string
	control            release.RefKind
}

const (
	refFile = "sub/deep/w" // sub/ is the directory of another publisher
	refAPI  = "/hub/api/models/{repo}/"
	inDir   = `{"directory":"{dir}",`
)

var refRoutes = []refRoute{
	{method: "GET", path: "/files/{path}?release={ref}"},
	{method: "HEAD", path: "/files/{path}?release={ref}"},
	{method: "GET", path: "/files?prefix={dir}sub/deep/&release={ref}"},
	{method: "POST", path: "/copy", body: `{"from":"/{path}","to":"/models/copies/{repo}","from_release":"{ref}"}`},
	{method: "POST", path: "/batch/stat?release={ref}", body: `{"paths":["/{path}"]}`},
	{method: "POST", path: "/batch/read?release={ref}", body: `{"paths":["/{path}"]}`},
	{method: "GET", path: "/releases?directory=/models/{repo}@{ref}/&address=true"},
	{method: "GET", path: "/releases/diff?directory={dir}&from={ref}&to={ref}"},
	{method: "POST", path: "/releases/leases", body: `{"directory":"/{path}","name":"{ref}"}`},
	{method: "GET", path: "/releases/image?directory={dir}&name={ref}"},
	{method: "POST", path: "/releases/image", body: inDir + `"name":"{ref}"}`},
	{method: "POST", path: "/releases/activate", body: inDir + `"name":"{ref}"}`},
	{method: "POST", path: "/releases/keep", body: inDir + `"name":"{ref}","keep":true}`},
	{method: "POST", path: "/releases/tags", body: inDir + `"name":"{ref}","tag":"new-tag"}`},
	{method: "POST", path: "/releases/branches", body: inDir + `"name":"{ref}","branch":"new-branch"}`},
	{"POST", "/releases", inDir + `"name":"next","if_current":"{ref}"}`, release.ByName},
	{"POST", "/releases/staging", inDir + `"name":"next","if_current":"{ref}"}`, release.ByName},
	{"DELETE", "/releases?directory={dir}&name={ref}", "", release.ByName},
	{"DELETE", "/releases/tags?directory={dir}&tag={ref}", "", release.ByTag},
	{method: "DELETE", path: "/releases/branches?directory={dir}&branch={ref}"},

	{method: "GET", path: "/v2/models/{repo}/manifests/{ref}"},
	{method: "GET", path: "/hub/{repo}/resolve/{ref}/" + refFile},
	{method: "GET", path: refAPI + "revision/{ref}"},
	{method: "GET", path: refAPI + "revision/refs%2Fheads%2F{ref}"},
	{"GET", refAPI + "revision/refs%2Ftags%2F{ref}", "", release.ByTag},
	{method: "GET", path: refAPI + "tree/{ref}"},
	{method: "GET", path: refAPI + "commits/{ref}"},
	{method: "POST", path: refAPI + "paths-info/{ref}", body: `{"paths":["` + refFile + `"]}`},
	{method: "POST", path: refAPI + "preupload/{ref}", body: `{"files":[]}`},
	{method: "GET", path: refAPI + "xet-write-token/{ref}"},
	{method: "POST", path: refAPI + "commit/{ref}", body: `{"key":"header","value":{"summary":"s"}}` + "\n"},
	{method: "POST", path: refAPI + "tag/{ref}", body: `{"tag":"hub-tag"}`},
	{method: "POST", path: refAPI + "branch/hub-branch", body: `{"startingPoint":"{ref}"}`},
	{"DELETE", refAPI + "tag/{ref}", "", release.ByTag},
	{method: "DELETE", path: refAPI + "branch/{ref}"},
	{
		method: "POST", path: "/hub/{repo}.git/info/lfs/objects/batch",
		body: `{"operation":"upload","objects":[],"ref":{"name":"{ref}"}}`,
	},

	// The S3 package checks that every operation resolves an address.
	{method: "S3 get"}, {method: "S3 list"}, {method: "S3 copy"},
	{method: "CLI", path: "get /models/{repo}@{ref}/" + refFile + " -"},
	{method: "CLI", path: "ls /models/{repo}@{ref}/"},
	{method: "CLI", path: "get /{path} - --release {ref}"},
}

// withoutRef has the other routes of the hub, and those of REST that concern releases.
var withoutRef = []string{
	"GET /api/models", "GET /api/datasets", "GET refs", "GET auth-check", "POST /api/repos/create",
	"DELETE /api/repos/delete", "POST duplicate", "PUT lfs-upload", "POST lfs-upload", "GET xet", "POST xet",
	"DELETE /releases/staging", "GET /releases/staging", "DELETE /releases/leases", "PUT settings",
	"POST /move",     // shares its schema with /copy, but rejects from_release
	"POST /download", // GET /files/{path} for a form
}

func TestRefs_EveryRouteIsListed(t *testing.T) {
	var requests [][2]string
	listed := slices.Clone(withoutRef)
	for _, r := range refRoutes {
		path, _, _ := strings.Cut(r.path, "?")
		requests = append(requests, [2]string{r.method, strings.ReplaceAll(path, "{repo}", "o/n")})
		listed = append(listed, r.method+" "+path)
	}
	assert.Subset(t, withoutRef, hub.Unreached(requests))

	text, err := os.ReadFile("../../httpapi/openapi.json")
	require.NoError(t, err)
	document := decoded[struct {
		Paths      map[string]map[string]json.RawMessage
		Components map[string]map[string]json.RawMessage
	}](t, string(text))
	takesRef := []string{`"name": "release"`, `"from_release"`}
	for section, components := range document.Components {
		for name, c := range components {
			if strings.Contains(string(c), takesRef[0]) || strings.Contains(string(c), takesRef[1]) {
				takesRef = append(takesRef, `/components/`+section+"/"+name+`"`)
			}
		}
	}
	found := 0
	for path, operations := range document.Paths {
		path = strings.TrimPrefix(path, "/api/v1/storage")
		for method, op := range operations {
			mentions := func(text string) bool { return strings.Contains(string(op), text) }
			concerned := strings.HasPrefix(path, "/releases") || slices.ContainsFunc(takesRef, mentions)
			if concerned && method != "parameters" {
				assert.Contains(t, listed, strings.ToUpper(method)+" "+path)
				found++
			}
		}
	}
	assert.Greater(t, found, 20)
}

// refRepo is a repository whose release "old" has a ref of each kind, and which other principals attack.
type refRepo struct {
	owner, writer, inner pusher
	bucket               releaseBucket
	name, dir            string
	refs                 [release.RefKinds]string
}

func (w refRepo) fill(text, ref string) string {
	path := w.dir[1:] + refFile
	return strings.NewReplacer("{dir}", w.dir, "{repo}", w.name, "{ref}", ref, "{path}", path).Replace(text)
}

// send returns the response of a route, and whether it has succeeded.
func (w refRepo) send(r refRoute, ref string) (string, bool) {
	ctx, b, address := w.owner.t.Context(), w.bucket, w.name+"@"+ref+"/"
	switch r.method {
	case "S3 get":
		got := b.get(address + refFile)
		return got, !strings.Contains(got, "error")
	case "S3 list":
		page, err := b.ListObjectsV2(ctx, &s3.ListObjectsV2Input{Bucket: b.name, Prefix: &address})
		if err != nil {
			return "", false
		}
		return *page.Contents[0].Key, true
	case "S3 copy":
		err := b.copy(address+refFile, "copy")
		return b.get("copy"), err == nil
	case "CLI":
		out := w.owner.admin.run(append(strings.Fields(w.fill(r.path, ref)), "--tenant", w.owner.name)...)
		return out.stdout, out.status == 0
	}
	return w.owner.try(r.method, w.fill(r.path, ref), w.fill(r.body, ref))
}

// squat gives a ref to a release of the inner directory, and to plain files, as far as the server allows.
func (w refRepo) squat(ref string, plain bool) {
	w.inner.succeed("PUT", "/files"+w.dir+refFile, "planted")
	w.inner.try("POST", "/releases", releaseBody(w.dir+"sub/", ref, `,"inactive":true`))
	if plain {
		w.writer.succeed("PUT", "/files/models/"+w.name+"@"+ref+"/"+refFile, "planted")
		w.writer.succeed("PUT", "/files/models/"+w.name+"@"+ref+"/planted", "planted")
	}
}

// named returns a new repository. before is called before its first release.
func (w refRepo) named(name string, before func(refRepo)) refRepo {
	w.name, w.dir = "o/"+name, "/models/o/"+name+"/"
	before(w)
	w.owner.succeed("PUT", "/files"+w.dir+refFile, "genuine")
	published := w.owner.succeed("POST", "/releases", releaseBody(w.dir, "old", `,"tags":["best"]`))
	r := decoded[api.Release](w.owner.t, published)
	w.owner.succeed("POST", "/releases/branches", releaseBody(w.dir, "old", `,"branch":"20260101"`))
	w.refs = [...]string{
		release.ByLatest: "latest", release.ByID: r.ID, release.ByName: "old", release.ByTag: "best",
		release.ByBranch: "20260101", release.ByShortID: r.ID[:8],
	}
	return w
}

func (w refRepo) remove(route string) { w.owner.succeed("DELETE", w.fill(route, ""), "") }

// squatted are the refs that the publisher of the inner directory takes before their owner uses them.
var squatted = []string{"old", "best", "20260101"}

// refEndings has the ways to end refs, with the kinds that each ends.
var refEndings = map[string]struct {
	kinds []release.RefKind
	end   func(refRepo)
}{
	"last-release": {
		[]release.RefKind{
			release.ByLatest, release.ByID, release.ByName, release.ByTag, release.ByBranch, release.ByShortID,
		},
		func(w refRepo) { w.remove("/releases?directory={dir}&name=old") },
	},
	"renamed": {[]release.RefKind{release.ByLatest, release.ByTag, release.ByBranch}, func(w refRepo) {
		w.remove("/releases?directory={dir}&name=old")
		for _, name := range squatted {
			w.remove("/releases?directory={dir}sub/&name=" + name)
		}
		w.owner.succeed("POST", "/move", w.fill(`{"from":"{dir}","to":"/models/moved/{repo}/"}`, ""))
	}},
	"untag":    {[]release.RefKind{release.ByTag}, func(w refRepo) { w.remove(refAPI + "tag/best") }},
	"unbranch": {[]release.RefKind{release.ByBranch}, func(w refRepo) { w.remove(refAPI + "branch/20260101") }},
	"retention": {[]release.RefKind{release.ByID, release.ByName, release.ByShortID}, func(w refRepo) {
		w.remove(refAPI + "tag/best")
		w.remove(refAPI + "branch/20260101")
		w.owner.succeed("POST", "/releases", releaseBody(w.dir, "new", `,"message":"new"`))
		w.owner.succeed("PUT", "/lifecycle", w.fill(`{"prefix":"{dir}","keep_releases":1}`, ""))
		require.Eventually(w.owner.t, func() bool {
			return !strings.Contains(w.owner.succeed("GET", "/releases?directory="+w.dir, ""), `"old"`)
		}, 3*time.Minute, 10*time.Millisecond)
	}},
}

func TestRefs_NoRouteFallsBackAfterARefHasEnded(t *testing.T) {
	tokens := filepath.Join(t.TempDir(), "tokens")
	token := (&shell{t: t}).must("token", "create", "--file", tokens, "--name", "root", "--role", "admin", "--cluster")
	ready := startNodeWith(t, "--auth-tokens", tokens, "--s3", "127.0.0.1:0")
	node := "http://" + ready["http"]
	admin := &shell{t: t, environ: []string{"TIERCEL_SERVER=" + node, "TIERCEL_TOKEN=" + strings.TrimSpace(token)}}
	p := pusher{t: t, admin: admin, node: node, name: "refs"}
	base := refRepo{
		owner: p.as("owner", "read,write,delete,publish,configure"), writer: p.as("writer", "write"),
		inner: p.as("inner", "write,publish"),
	}
	key := decoded[api.Credential](t,
		admin.must("access", "key", "create", "s3", "--tenant", p.name, "--principal", "owner", "-o", "json"))
	base.bucket = releaseBucket{&releaseShell{shell: *admin}, s3.New(s3.Options{
		BaseEndpoint: new("http://" + ready["s3"]), Region: "us-east-1", UsePathStyle: true,
		Credentials: credentials.NewStaticCredentialsProvider(key.AccessKey, key.SecretKey, ""),
	}), new("models")}

	for i, route := range refRoutes {
		w := base.named(fmt.Sprint("control-", i), func(refRepo) {})
		ref := w.refs[cmp.Or(route.control, release.ByBranch)]
		w.writer.succeed("PUT", "/files/models/"+w.name+"@"+ref+"/planted", "planted")
		got, ok := w.send(route, ref)
		assert.True(t, ok && !strings.Contains(got, "planted"), "%v: %s", route, got)
	}

	tried := map[release.RefKind]bool{}
	for _, how := range slices.Sorted(maps.Keys(refEndings)) {
		w := base.named(how, func(w refRepo) {
			for _, ref := range squatted {
				w.squat(ref, false)
			}
		})
		refEndings[how].end(w)
		for _, kind := range refEndings[how].kinds {
			tried[kind] = true
			spellings := []string{w.refs[kind]}
			if kind == release.ByLatest {
				spellings = append(spellings, release.Main)
			}
			for _, ref := range spellings {
				w.squat(ref, true)
				for _, route := range refRoutes {
					got, ok := w.send(route, ref)
					assert.False(t, ok, "%s, %s: %v: %s", how, ref, route, got)
				}
				assert.NotZero(t, admin.run("cp", w.fill("/models/{repo}@{ref}/planted", ref), "/copied", "--overwrite",
					"--tenant", p.name).status, "%s, %s", how, ref)
			}
		}
	}
	assert.Len(t, tried, int(release.RefKinds))

	w := base.named("qualified", func(refRepo) {})
	for _, revision := range []string{"refs%2Ftags%2F20260101", "refs%2Fheads%2Fbest", "refs%2Ftags%2Fmain"} {
		_, ok := w.owner.try("GET", w.fill(refAPI+"revision/{ref}", revision), "")
		assert.False(t, ok, revision)
	}
}
