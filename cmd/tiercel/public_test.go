package main

import (
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func (p puller) setPrivate(repo, private string) pulled {
	return p.send("PUT", "/hub/api/models/"+repo+"/settings", `{"private":`+private+`}`)
}

// readsOf returns the status that all reads of a repository get.
func (p puller) readsOf(repo string) int {
	p.t.Helper()
	status := p.send("POST", "/hub/api/models/"+repo+"/paths-info/main", `{"paths":["w"]}`).status
	for _, path := range []string{
		"/hub/" + repo + "/resolve/v1/w", "/hub/api/models/" + repo, "/hub/api/models/" + repo + "/tree/main",
		"/hub/api/models/" + repo + "/refs",
		"/v2/models/" + repo + "/manifests/v1", "/v2/models/" + repo + "/tags/list",
	} {
		assert.Equal(p.t, "*", p.get(status, path).header.Get("Access-Control-Allow-Origin"), path)
	}
	return status
}

func newPublisher(t *testing.T) puller {
	p := newPuller(t)
	for _, repo := range []string{"open", "open-2", "closed"} {
		p.publish("/models/acme/"+repo, "v1", map[string]string{"w": repo})
	}
	return p
}

func TestPublic_OnlyAnAdminOpensARepositoryAndOnlyForReadsOfIt(t *testing.T) {
	p := newPublisher(t)
	visitor, outsider := p.visitor(), p.as("outsider", "--grant", "write:/cache/")
	owner := p.as("owner", "--grant", "read,write,delete,publish,configure:/")
	assert.Equal(t, 403, owner.setPrivate("acme/open", "false").status)
	assert.Equal(t, 401, visitor.setPrivate("acme/open", "false").status)
	assert.Equal(t, 404, p.setPrivate("acme/opne", "false").status)
	assert.Equal(t, 404, p.setPrivate("_/acme", "false").status, "an organization is no repository")
	assert.Equal(t, []int{401, 403}, []int{visitor.readsOf("acme/open"), outsider.readsOf("acme/open")})

	require.Equal(t, 200, p.setPrivate("acme/open", "false").status)
	assert.Equal(t, []int{200, 200}, []int{visitor.readsOf("acme/open"), outsider.readsOf("acme/open")})
	assert.Equal(t, "open", visitor.pull("models/acme/open", "v1").files["w"])
	assert.Contains(t, visitor.get(200, "/hub/api/models/acme/open").body, `"private":false`)
	assert.Contains(t, p.get(200, "/hub/api/models/acme/closed").body, `"private":true`)
	visitor.get(404, "/hub/acme/open/resolve/main/optional.json")
	for _, repo := range []string{"acme/open-2", "acme/closed", "acme/absent", "_/acme"} {
		visitor.get(401, "/hub/api/models/"+repo)
		visitor.get(401, "/v2/models/"+strings.TrimPrefix(repo, "_/")+"/manifests/v1")
	}
	visitor.get(401, "/hub/api/models/acme/open", "X-Tenant-ID: other")
	visitor.get(401, "/hub/api/models")
	visitor.get(401, "/hub/api/models/acme/open/auth-check/write")
	visitor.get(401, "/api/v1/storage/files/models/acme/open/w")
	assert.Equal(t, 401, visitor.send("POST", "/hub/api/models/acme/open/commit/main", "").status)
	preflight := visitor.send("OPTIONS", "/hub/acme/open/resolve/main/w", "", "Origin: https://example.com")
	assert.Equal(t, 204, preflight.status)
	assert.Equal(t, "*", visitor.get(401, "/v2/").header.Get("Access-Control-Allow-Origin"))
	assert.Equal(t, "*", preflight.header.Get("Access-Control-Allow-Origin"))

	p.publish("/models/solo", "v1", map[string]string{"w": "solo"})
	require.Equal(t, 200, p.setPrivate("solo", "false").status)
	visitor.get(200, "/hub/solo/resolve/main/w")

	require.Equal(t, 200, p.setPrivate("acme/open-2", "false").status)
	assert.Equal(t, 404, p.setPrivate("acme/opne", "true").status)
	assert.Equal(t, 400,
		p.send("POST", "/hub/api/repos/create", `{"organization":"acme","name":"open","private":true}`).status)
	require.Equal(t, 200, p.setPrivate("acme/open", "true").status)
	require.Equal(t, 200, p.setPrivate("acme/open", "true").status)
	assert.Equal(t, []int{401, 200}, []int{visitor.readsOf("acme/open"), visitor.readsOf("acme/open-2")})
}

func TestPublic_ClosingFailsWhileAnotherSpellingIsPublic(t *testing.T) {
	p := newPuller(t)
	p.publish("/models/Acme/LLM", "v1", map[string]string{"w": "secret"})
	require.Equal(t, 200, p.setPrivate("Acme/LLM", "false").status)
	failsToClose := func(why string) {
		closed := p.setPrivate("acme/llm", "true")
		assert.Equal(t, 409, closed.status, why)
		assert.Contains(t, closed.body, "/models/Acme/LLM/", why)
	}
	failsToClose("it has never existed")
	p.publish("/models/acme/llm", "v1", map[string]string{"w": "twin"})
	failsToClose("it is private")
	require.Equal(t, 200, p.setPrivate("acme/llm", "false").status)
	require.Equal(t, 200, p.send("DELETE", "/hub/api/repos/delete", `{"organization":"acme","name":"llm"}`).status)
	failsToClose("it is deleted, and was public")

	require.Equal(t, 200, p.setPrivate("Acme/LLM", "true").status)
	assert.Equal(t, 200, p.setPrivate("acme/llm", "true").status, "closing a deleted repository can be repeated")
	p.visitor().get(401, "/v2/models/acme/llm/manifests/v1")
}

func TestPublic_FollowsThePolicyAndThePublicAccessBlock(t *testing.T) {
	p := newPublisher(t)
	visitor, bucket := p.visitor(), new("models")
	admin, writer := p.bucketClient("s3", "--role", "admin"), p.bucketClient("writer", "--role", "read-write")
	store := func(by *s3.Client, statements ...string) {
		_, err := by.PutBucketPolicy(t.Context(), &s3.PutBucketPolicyInput{
			Bucket: bucket, Policy: new(`{"Statement":[` + strings.Join(statements, ",") + `]}`),
		})
		require.NoError(t, err)
	}
	block := func(flags types.PublicAccessBlockConfiguration) {
		_, err := admin.PutPublicAccessBlock(t.Context(),
			&s3.PutPublicAccessBlockInput{Bucket: bucket, PublicAccessBlockConfiguration: &flags})
		require.NoError(t, err)
	}
	const (
		site = `{"Effect":"Allow","Principal":"*","Action":["s3:GetObject","s3:ListBucket"],` +
			`"Resource":["arn:aws:s3:::models","arn:aws:s3:::models/*"]}`
		all = `{"Effect":"Allow","Principal":"*","Action":["s3:Get*","s3:List*"],` +
			`"Resource":["arn:aws:s3:::models","arn:aws:s3:::models/*"]}`
		deny = `{"Effect":"Deny","Principal":"*","Action":"s3:GetObjectVersion",` +
			`"Resource":"arn:aws:s3:::models/acme/closed/other"}`
	)
	store(writer, all)
	assert.Equal(t, 401, visitor.readsOf("acme/open"), "no admin has written it")
	assert.Equal(t, 409, p.setPrivate("acme/open", "false").status)
	store(admin, site)
	assert.Equal(t, 401, visitor.readsOf("acme/open"), "it does not show old versions")
	store(admin, all, deny)
	assert.Equal(t, []int{200, 401}, []int{visitor.readsOf("acme/open"), visitor.readsOf("acme/closed")})
	assert.Equal(t, 409, p.setPrivate("acme/open", "true").status)
	assert.Equal(t, 409, p.setPrivate("acme/closed", "false").status)

	// Closing fails while anybody could read a file: from another network, or only over S3.
	office := strings.TrimSuffix(all, "}") + `,"Condition":{"IpAddress":{"aws:SourceIp":"10.0.0.0/8"}}}`
	for by, statement := range map[*s3.Client]string{writer: all, admin: site} {
		store(admin, site) // a writer cannot replace a policy with a Deny
		store(by, statement)
		assert.Equal(t, 409, p.setPrivate("acme/open", "true").status, statement)
	}
	store(admin, office)
	assert.Equal(t, 409, p.setPrivate("acme/open", "true").status)
	assert.Equal(t, 401, visitor.readsOf("acme/open"))
	assert.Contains(t, p.get(200, "/hub/api/models/acme/open").body, `"private":false`)
	const create = `{"organization":"acme","name":"new"`
	assert.Equal(t, 400, p.send("POST", "/hub/api/repos/create", create+`,"private":true}`).status)
	assert.Contains(t, p.send("POST", "/hub/api/repos/create", create+"}").header.Get("X-HF-Warning"), "public")

	store(admin, deny)
	require.Equal(t, 200, p.setPrivate("acme/open", "false").status)
	// The stored policy is one that S3 accepts, and has kept the other statement.
	stored, err := admin.GetBucketPolicy(t.Context(), &s3.GetBucketPolicyInput{Bucket: bucket})
	require.NoError(t, err)
	assert.Contains(t, *stored.Policy, deny)
	_, err = admin.PutBucketPolicy(t.Context(), &s3.PutBucketPolicyInput{Bucket: bucket, Policy: stored.Policy})
	require.NoError(t, err)
	assert.Equal(t, 200, visitor.readsOf("acme/open"))

	block(types.PublicAccessBlockConfiguration{BlockPublicPolicy: new(true)})
	assert.Equal(t, 403, p.setPrivate("acme/open-2", "false").status)
	assert.Equal(t, 200, visitor.readsOf("acme/open"))
	block(types.PublicAccessBlockConfiguration{RestrictPublicBuckets: new(true)})
	assert.Equal(t, 401, visitor.readsOf("acme/open"))
	assert.Equal(t, 200, p.setPrivate("acme/open", "true").status)
}
