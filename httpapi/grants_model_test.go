package httpapi

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/access"
	"tiercel/cluster/access/policy"
	"tiercel/cluster/model"
	"tiercel/httpapi/batch"
	"tiercel/httpapi/fixtures"
	"tiercel/httpapi/hub"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

// fileOperations has requests, and what each needs: a list of "PATHS ACTIONS S3-ACTIONS". PATHS is a file, a prefix
// with "*" for all files that begin with it, or with "?" for any of them. "copies" marks a write of existing content.
var fileOperations = map[string]string{
	`GET /files$F`:                    "$F read GetObject",
	`HEAD /files$F`:                   "$F read GetObject",
	`GET /files$F?receipt`:            "$F read GetObject",
	`GET /files$F?release=v1`:         "$F read GetObject",
	`GET /files$F?version=1`:          "$F read GetObject GetObjectVersion",
	`GET /files$Sf`:                   "$F read GetObject",
	`POST /download?path=$F`:          "$F read GetObject",
	`POST /share-links {"path":"$F"}`: "$F read GetObject",
	`PUT /files$F x`:                  "$F write PutObject",
	`PUT /files$Sf x`:                 "$F write PutObject",
	`DELETE /files$F`:                 "$F delete DeleteObject",
	`DELETE /files$F?version=1`:       "$F delete DeleteObject DeleteObjectVersion",
	`GET /files?prefix=$D`:            "$D? read ListBucket",
	`GET /files?prefix=$S`:            "$D* read|write ListBucket",
	`GET /files?prefix=$D&release=v1`: "$D* read ListBucket",
	`GET /versions?prefix=$D`:         "$D? read ListBucketVersions",
	`GET /versions?prefix=$D&at=now`:  "$D* read ListBucketVersions",
	`GET /versions?path=$F`:           "$F read ListBucketVersions",

	// $S is the caller's staging area, and $O that of somebody else.
	`DELETE /files$Sf`:                      "$F delete|write DeleteObject",
	`POST /batch/stat {"paths":["$Sf"]}`:    "$F read|write GetObject",
	`POST /batch/stat {"paths":["$Of"]}`:    "$F read GetObject",
	`GET /files?prefix=$O`:                  "$D* read ListBucket",
	`DELETE /releases/staging?path=$O`:      "$D* write,admin",
	`PUT /files$Of x`:                       "$F never",
	`DELETE /files$Of`:                      "$F never",
	`POST /uploads?path=$Of`:                "$F never",
	`POST /copy {"from":"$G","to":"$Of"}`:   "$F never",
	`POST /move {"from":"$G","to":"$Of"}`:   "$F never",
	`POST /move {"from":"$Of","to":"$G"}`:   "$F never",
	`POST /move {"from":"$E","to":"$O"}`:    "$F never",
	`POST /move {"from":"$O","to":"$E"}`:    "$F never",
	`POST /retier {"prefix":"$O","tier":2}`: "$F never",
	`POST /releases {$R,"from":"$O"}`:       "$F never",

	`POST /batch ` + fixtures.Line("$Of", "x"):                "$F never",
	`POST /rollback {"steps":[{"path":"$Of","version":0}]}`:   "$F never",
	`POST /uploads/$U/complete {"path":"$Of","size_bytes":1}`: "$F never",

	`GET /cluster/placement/explain?path=$F`:  "$F read GetObject",
	`POST /batch/stat {"paths":["$F"]}`:       "$F read GetObject",
	`POST /batch/read {"paths":["$F"]}`:       "$F read GetObject",
	`POST /batch ` + fixtures.Line("$F", "x"): "$F write PutObject",

	`POST /copy {"from":"$G","to":"$F"}`: "$G read $C; $F write $Y",
	`POST /move {"from":"$G","to":"$F"}`: "$G read,delete $C DeleteObject; $F write $Y",
	`POST /move {"from":"$E","to":"$D"}`: "$E* read,delete ListBucket $C DeleteObject; $D* write $Y",

	`POST /copy {"from":"$G","to":"$F","from_release":"v1"}`: "$G read $C; $F write $Y",
	`POST /batch/read?release=v1 {"paths":["$F"]}`:           "$F read GetObject",

	`POST /retier {"path":"$F","tier":2}`:            "$F read,write GetObject PutObject copies",
	`POST /retier {"prefix":"/models/llm","tier":2}`: "/models/llm* read,write ListBucket GetObject PutObject copies",
	`POST /rollback {"steps":[{"path":"$F","version":1},{"path":"$G","version":0}]}`: "$G delete DeleteObject; " +
		"$F read,write GetObject GetObjectVersion GetObjectVersionTagging $Y",

	`POST /uploads?path=$F`:    "$F write PutObject",
	`GET /uploads`:             "$F read ListBucketMultipartUploads",
	`GET /uploads/$U`:          "$F read ListMultipartUploadParts",
	`PUT /uploads/$U?part=1 x`: "$F write PutObject",
	`DELETE /uploads/$U`:       "$F write AbortMultipartUpload",

	`POST /uploads/$U/complete {"path":"$F","size_bytes":1}`: "$F write PutObject",

	`POST /releases {$R}`:             "$D* publish PutObject copies",
	`POST /releases {$R,"from":"$S"}`: "$D* publish PutObject DeleteObject copies",
	`POST /releases {$R,"from":"$E"}`: "$D* publish $Y DeleteObject; " +
		"$E* read,delete ListBucket $C DeleteObject",
	`POST /releases {$R,"from":"$T"}`: "$D* publish $Y DeleteObject; " +
		"$E* read,delete ListBucket $C DeleteObject",
	`POST /releases/activate {$R}`:          "$D* publish PutObject DeleteObject copies",
	`POST /releases/keep {$R,"keep":true}`:  "$D* publish PutObject copies",
	`POST /releases/keep {$R,"keep":false}`: "$D* publish PutObject copies; $X",
	`DELETE /releases?directory=$D&name=v1`: "$X",

	`POST /releases {$R,"tags":["t"]}`:             "$D* publish PutObject copies",
	`POST /releases {$R,"tags":["t"],"move":true}`: "$D* publish PutObject copies; $X",

	`POST /releases/tags {$R,"tag":"t"}`:             "$D* publish PutObject copies",
	`POST /releases/tags {$R,"tag":"t","move":true}`: "$D* publish PutObject copies; $X",
	`DELETE /releases/tags?directory=$D&tag=t`:       "$D* publish PutObject copies; $X",

	`POST /releases/branches {$R,"branch":"b"}`:       "$D* publish PutObject copies",
	`DELETE /releases/branches?directory=$D&branch=b`: "$D* publish PutObject copies; $X",

	`GET /releases?directory=$D`:                        "$D* read ListBucket; $D? read GetObject",
	`GET /releases?directory=/`:                         "$D? read ListBucket",
	`GET /releases/diff?directory=$D&from=a&to=b`:       "$D* read ListBucket",
	`GET /releases/staging`:                             "$D* write",
	`POST /releases/staging {"directory":"$D"}`:         "$D* write",
	`DELETE /releases/staging?path=$S`:                  "$D* write",
	`POST /releases/leases {$R}`:                        "$D? read GetObject",
	`DELETE /releases/leases?directory=$D&id=1&lease=1`: "$D? read",

	`GET /releases/image?directory=$D&name=v1`: "$I",
	`POST /releases/image {$R}`:                "$I",
	`GET /v2/models/llm/manifests/v1`:          "$I",
	`HEAD /v2/models/llm/manifests/sha256:$H`:  "$I",
	`GET /v2/models/llm/blobs/sha256:$H`:       "$I",
	`HEAD /v2/models/llm/blobs/sha256:$H`:      "$I",
	`GET /v2/models/llm/tags/list`:             "$D* read ListBucket",

	`PUT /hub/api/models/llm/settings {"private":false}`: "/models/* read,write,delete,publish,configure,admin",

	`GET /hub/llm/resolve/main/f`:              "$D* read; $F read GetObject",
	`HEAD /hub/llm/resolve/main/f`:             "$D* read; $F read GetObject",
	`GET /hub/api/models/llm/refs`:             "$D* read ListBucket",
	`GET /hub/api/models/llm`:                  "$D* read ListBucket",
	`GET /hub/api/models/llm/tree/main`:        "$D* read ListBucket",
	`GET /hub/api/models/llm/commits/main`:     "$D* read ListBucket",
	`GET /hub/api/models/llm/auth-check`:       "$D* read ListBucket",
	`GET /hub/api/models`:                      "$D* read ListBucket",
	`GET /hub/api/datasets`:                    datasetDir + "* read", // its bucket has no policy
	`POST /hub/api/models/llm/paths-info/main`: "$D* read ListBucket",

	`POST /hub/api/repos/create {"name":"llm"}`:   "$W",
	`DELETE /hub/api/repos/delete {"name":"llm"}`: "$X",
	`POST /hub/api/models/llm/preupload/main {}`:  "$W",
	`POST /hub/llm.git/info/lfs/objects/batch {}`: "$W",
	`PUT /hub/api/models/llm/lfs-upload/$L/1 x`:   "$W",
	`POST /hub/api/models/llm/lfs-upload/$L {}`:   "$W",
	`POST /hub/api/models/_/llm/commit/main`:      "$W",
	`POST /hub/api/models/llm/branch/main`:        "$D* publish PutObject copies",
	`DELETE /hub/api/models/llm/branch/dev`:       "$D* publish PutObject copies; $X",
	`POST /hub/api/models/llm/tag/main {}`:        "$D* publish PutObject copies",
	`DELETE /hub/api/models/llm/tag/v1`:           "$D* publish PutObject copies; $X",

	`POST /hub/api/models/llm/duplicate {"repository":"_/llm2"}`: "$D* read ListBucket $C; " +
		"$E* write,publish $Y DeleteObject",

	`GET /hub/api/models/llm/xet-write-token/main`:       "$W",
	`GET /hub/api/models/llm/xet/s/v1/chunks/default/$H`: "$W",
	`POST /hub/api/models/llm/xet/s/v1/xorbs/default/$H`: "$W",

	`PUT /hub/llm/resolve/main/f`:    "$F never",
	`PATCH /hub/llm/resolve/main/f`:  "$F never",
	`DELETE /hub/llm/resolve/main/f`: "$F never",

	`GET /buckets`:                    "/datasets/? read|write|delete|publish|configure",
	`POST /buckets {"name":"models"}`: "/models/* write CreateBucket",

	`GET /lifecycle`: "$D? read", `GET /encoding`: "$D? read", `GET /versioning`: "$D? read",

	`GET /feeds`: "$D? read", `GET /changes?prefix=$D`: "$D? read ListBucket ListenBucketNotification",
	`PUT /feeds {$P}`:         "$D* configure PutBucketNotification",
	`DELETE /feeds?prefix=$D`: "$D* configure PutBucketNotification",

	`PUT /lifecycle {$P,"evict":true}`:         "$D* configure PutLifecycleConfiguration; $X",
	`PUT /lifecycle?dry_run {$P,"evict":true}`: "$D* configure,read PutLifecycleConfiguration ListBucket; $X",
	`DELETE /lifecycle?prefix=$D`:              "$D* configure PutLifecycleConfiguration; $X",
	`PUT /encoding {$P}`:                       "$D* configure PutEncryptionConfiguration",
	`PUT /encoding?dry_run {$P}`:               "$D* configure,read PutEncryptionConfiguration ListBucket GetObject",
	`DELETE /encoding?prefix=$D`:               "$D* configure PutEncryptionConfiguration",
	`PUT /versioning {$P,"state":"enabled"}`:   "$D* configure PutBucketVersioning",
	`PUT /versioning {$P,"state":"enabled","keep_seconds":1}`: "$X; " +
		"$D* configure PutBucketVersioning PutLifecycleConfiguration",
	`PUT /versioning {$P,"state":"off"}`: "$X; $D* configure PutBucketVersioning PutLifecycleConfiguration",
	`PUT /versioning {$P,"state":"enabled","object_lock":true}`: "$D* configure PutBucketVersioning " +
		"PutBucketObjectLockConfiguration",

	`PUT /lock {"path":"$F","legal_hold":true}`: "$F configure PutObjectLegalHold",
	`PUT /lock?bypass_governance {"path":"$F","retention_mode":"none"}`: "$F configure,admin PutObjectRetention " +
		"BypassGovernanceRetention",
	`DELETE /files$F?version=1&bypass_governance`: "$F delete,admin DeleteObject DeleteObjectVersion " +
		"BypassGovernanceRetention",
}

var jobAsOwner = access.StagingOwner(&model.Principal{Name: "job", Tenant: "acme"})

var expandOperation = strings.NewReplacer("$D", modelDir, "$F", modelFile, "$E", otherDir, "$G", otherFile,
	"$S", model.StagingAddress(modelDir, 1, jobAsOwner), "$T", model.StagingAddress(otherDir, 1, jobAsOwner),
	"$O", model.StagingAddress(modelDir, 1, model.StagingWriter("other")), "$U", uploadName+"-1",
	"$R", `"directory":"/models/llm","name":"v1"`, "$P", `"prefix":"/models/llm/"`,
	"$W", modelDir+"* write,publish PutObject DeleteObject copies", "$L", strings.Repeat("a", 64)+"-1-64",
	"$H", strings.Repeat("a", 64), "$I", modelDir+"* read ListBucket GetObject",
	"$Y", "PutObject PutObjectTagging copies",
	"$C", "GetObject GetObjectTagging", "$X", modelDir+"* delete DeleteObject DeleteObjectVersion").Replace

// allFiles is the namespace of the reference model, which decides file by file.
var allFiles = []string{"/models/llm", modelFile, modelDir + "g", otherFile, otherDir + "g", "/models/llm3"}

// denial is one Deny statement of the reference model.
type denial struct {
	action    string // or "*"
	file      string // empty: the bucket and all files
	condition string
	holds     func(action string, copies bool) bool // for some value of what REST does not know; nil: always
}

func (d *denial) applies(file string, actions []string) bool {
	return slices.ContainsFunc(actions, func(a string) bool {
		onBucket := strings.Contains(a, "Bucket") || strings.HasSuffix(a, "Configuration")
		return a != "copies" && (d.action == "*" || d.action == a) && (d.file == "" || (d.file == file && !onBucket)) &&
			(d.holds == nil || d.holds(a, slices.Contains(actions, "copies")))
	})
}

// referenceAllows is the reference model.
func referenceAllows(needs string, grants []model.Grant, deny *denial) bool {
	for need := range strings.SplitSeq(needs, ";") {
		words := strings.Fields(need)
		paths, some, all := strings.TrimRight(words[0], "*?"), false, true
		for _, file := range append(allFiles, datasetDir+"f") {
			if file != paths && (paths == words[0] || !strings.HasPrefix(file, paths)) {
				continue
			}
			ok := !deny.applies(file, words[2:])
			for action := range strings.SplitSeq(words[1], ",") {
				ok = ok && slices.ContainsFunc(grants, func(g model.Grant) bool {
					return (file == g.Prefix || strings.HasPrefix(file, strings.TrimSuffix(g.Prefix, "/")+"/")) &&
						slices.ContainsFunc(g.Actions.Names(), func(a string) bool {
							return slices.Contains(strings.Split(action, "|"), a)
						})
				})
			}
			some, all = some || ok, all && ok
		}
		if !some || (!all && !strings.HasSuffix(words[0], "?")) {
			return false
		}
	}
	return true
}

// grantedServer is the real route table in front of a tripwire.
type grantedServer struct {
	*Server
	gw  *tripwire
	who *model.Principal
}

func newGrantedServer() *grantedServer {
	s := &grantedServer{gw: &tripwire{fakeGateway: newFake()}, who: &model.Principal{Name: "job", Tenant: "acme"}}
	s.gw.status = func() (*messages.ClusterStatusReply, error) { return &messages.ClusterStatusReply{}, nil }
	s.Server = New(Config{Tokens: fixtures.Bearers{"job": s.who}, Policies: s.gw}, s.gw)
	return s
}

func splitOperation(op string) (method, target, body string) {
	method, rest, _ := strings.Cut(expandOperation(op), " ")
	target, body, _ = strings.Cut(rest, " ")
	if !strings.HasPrefix(target, "/hub") && !strings.HasPrefix(target, "/v2/") {
		target = request.BasePath + target
	}
	return method, target, body
}

// gets reports whether a request reaches files, or learns a name that it has not sent.
func (s *grantedServer) gets(t *testing.T, op string) (got bool, response string) {
	method, target, body := splitOperation(op)
	conn := &fixtures.Recorded{In: bytes.NewReader(fmt.Appendf(nil, "%s %s HTTP/1.1\r\nHost: t\r\nUser-Agent: x\r\n"+
		"Referer: x\r\nAuthorization: Bearer job\r\nContent-Type: %s\r\nContent-Length: %d\r\n\r\n%s",
		method, target, batch.TypeNDJSON, len(body), body))}
	require.NoError(t, s.http.ServeConn(conn))
	response = conn.Out.String()
	named := strings.Contains(response, modelDir) || strings.Contains(response, `"id":"llm"`) ||
		strings.Contains(response, `"name":"datasets"`)
	learns := named && !strings.Contains(target+body, "llm")
	return s.gw.reached.Swap(false) || learns, response
}

func (s *grantedServer) compare(t *testing.T, deny *denial, grants ...model.Grant) {
	s.who.Grants = grants
	for op, needs := range fileOperations {
		if got, response := s.gets(t, op); got != referenceAllows(expandOperation(needs), grants, deny) {
			t.Errorf("%s: allowed is %t with %v and the Deny %v\n%s", op, got, grants, *deny, response)
		}
	}
	if t.Failed() {
		t.FailNow()
	}
}

func TestGrants_EveryRouteForFilesIsInTheModel(t *testing.T) {
	s, listed := newGrantedServer(), map[*request.Route]bool{}
	var requests [][2]string
	for op := range fileOperations {
		method, target, _ := splitOperation(op)
		path, _, _ := strings.Cut(target, "?")
		listed[s.routeOf(method, []byte(path))] = true
		requests = append(requests, [2]string{method, path})
	}
	assert.Empty(t, hub.Unreached(requests), "add these routes of the hub to fileOperations")
	for _, rt := range s.routes {
		// The route of share links ignores the caller's token. A drill checks the rights of the link's creator.
		assert.Equal(t, rt.Needs.Paths() && !rt.Needs.Shared, listed[rt],
			"add %s %s to fileOperations", rt.Method, rt.Pattern)
	}
}

func TestGrants_EveryOperationAgreesWithTheModel(t *testing.T) {
	s, none := newGrantedServer(), &denial{}
	elsewhere := model.Grant{Prefix: "/else/", Actions: model.FileActions} // so that the handler has to decide
	for actions := range model.FileActions + 1 {
		for _, prefix := range []string{"/", "/models/ll", "/models/llm", modelDir, modelFile} {
			s.compare(t, none, model.Grant{Prefix: prefix, Actions: actions}, elsewhere)
		}
		for _, pair := range [][2]string{{modelDir, otherDir}, {otherDir, modelDir}} {
			s.compare(t, none, model.Grant{Prefix: pair[0], Actions: actions},
				model.Grant{Prefix: pair[1], Actions: model.FileActions},
				model.Grant{Prefix: "/", Actions: model.ActionAdmin})
		}
	}
}

// conditionalDenials returns Deny statements on every condition key.
func conditionalDenials() (all []denial) {
	add := func(operator, key, value string, holds func(string, bool) bool) {
		condition := fmt.Sprintf(`%q:{%q:%q}`, operator, key, value)
		all = append(all, denial{action: "*", condition: condition, holds: holds})
	}
	never := func(string, bool) bool { return false }
	on := func(actions ...string) func(string, bool) bool {
		return func(a string, _ bool) bool { return slices.Contains(actions, a) }
	}
	for _, c := range [][4]string{
		{"IpAddress", policy.KeySourceIP, "127.0.0.0/8", "10.0.0.0/8"},
		{"Bool", policy.KeySecureTransport, "false", "true"},
		{"StringEquals", policy.KeyReferer, "x", "y"}, {"StringEquals", policy.KeyUserAgent, "x", "y"},
	} {
		add(c[0], c[1], c[2], nil)
		add(c[0], c[1], c[3], never)
	}
	lists := on("ListBucket", "ListBucketVersions")
	copies := func(a string, copies bool) bool { return a == "PutObject" && copies }
	add("StringLike", policy.KeyPrefix, "llm*", lists)
	for key, holds := range map[string]func(string, bool) bool{
		policy.KeyPrefix: never, policy.KeyDelimiter: lists, policy.KeyMaxKeys: lists,
		policy.KeyACL: copies, policy.KeyCopySource: copies, policy.KeyMetadataDirective: copies,
		policy.KeyEncryption: copies, policy.KeyEncryptionKey: copies, policy.KeyCustomerAlgorithm: copies,
		policy.KeyRequestTag + "t": copies, policy.KeyStorageClass: on("PutObject"),
		policy.KeyVersionID:         on("GetObjectVersion", "DeleteObjectVersion"),
		policy.KeyExistingTag + "t": on("GetObject", "GetObjectVersion"),
	} {
		add("StringEquals", key, "1", holds)
		add("StringNotEquals", key, "1", nil)
	}
	return all
}

func TestGrants_EveryDenyAgreesWithTheModel(t *testing.T) {
	s, denials, actions := newGrantedServer(), conditionalDenials(), map[string]bool{}
	everything := model.Grant{Prefix: "/", Actions: model.FileActions | model.ActionAdmin}
	install := func(effect, principal string, d denial) {
		resource := "*"
		if d.file != "" {
			resource = policy.ARNPrefix + d.file[1:]
		}
		p, err := policy.Parse(fmt.Appendf(nil, `{"Statement":{"Effect":%q,"Principal":{"AWS":%q},"Action":"s3:%s",`+
			`"Resource":%q,"Condition":{%s}}}`, effect, principal, d.action, resource, d.condition), "models")
		require.NoError(t, err)
		s.gw.policies = map[string]*policy.Policy{"models": p}
	}
	for _, needs := range fileOperations {
		for need := range strings.SplitSeq(expandOperation(needs), ";") {
			for _, action := range strings.Fields(need)[2:] {
				actions[action] = true
			}
		}
	}
	for action := range actions {
		denials = append(denials, denial{action: action})
	}
	for _, file := range allFiles {
		denials = append(denials, denial{action: "*", file: file})
	}
	for _, d := range denials {
		install("Deny", "job", d)
		s.compare(t, &d, everything)
	}
	install("Deny", "another", denial{action: "*"})
	s.compare(t, &denial{}, everything)
	install("Allow", "*", denial{action: "*"})
	s.compare(t, &denial{}, model.Grant{Prefix: otherDir, Actions: model.FileActions})

	s.who.Grants, s.gw.failure = []model.Grant{everything}, errNoMaster
	for op := range fileOperations {
		got, _ := s.gets(t, op)
		assert.False(t, got, "%s while the policies cannot be read", op)
	}
}
