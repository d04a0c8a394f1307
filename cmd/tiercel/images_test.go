package main

import (
	"archive/tar"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	distribution "github.com/opencontainers/distribution-spec/specs-go/v1"
	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/httpapi/api"
)

// puller is a client of the registry and the hub of a node with tokens. Without a token, it is a visitor.
type puller struct {
	t           *testing.T
	admin       *shell
	node, token string
	s3          string
}

func newPuller(t *testing.T) puller {
	tokens := filepath.Join(t.TempDir(), "tokens")
	token := strings.TrimSpace(
		(&shell{t: t}).must("token", "create", "--file", tokens, "--name", "root", "--role", "admin", "--cluster"))
	ready := startNodeWith(t, "--auth-tokens", tokens, "--s3", "127.0.0.1:0")
	node := "http://" + ready["http"]
	admin := &shell{t: t, environ: []string{"TIERCEL_SERVER=" + node, "TIERCEL_TOKEN=" + token}}
	return puller{t: t, admin: admin, node: node, token: token, s3: "http://" + ready["s3"]}
}

func (p puller) as(name string, flags ...string) puller {
	p.token = strings.TrimSpace(p.admin.must(append([]string{"access", "token", "create", name}, flags...)...))
	return p
}

func (p puller) visitor() puller {
	p.token = ""
	return p
}

func (p puller) publish(dir, name string, files map[string]string) {
	local := p.t.TempDir()
	for path, content := range files {
		require.NoError(p.t, os.MkdirAll(filepath.Dir(filepath.Join(local, path)), 0o700))
		require.NoError(p.t, os.WriteFile(filepath.Join(local, path), []byte(content), 0o600))
	}
	p.admin.must("put", local, dir, "--release", name)
}

type pulled struct {
	status int
	header http.Header
	body   string
}

// send takes headers as "Name: value".
func (p puller) send(method, path, body string, headers ...string) pulled {
	req, err := http.NewRequestWithContext(p.t.Context(), method, p.node+path, strings.NewReader(body))
	require.NoError(p.t, err)
	if p.token != "" {
		req.Header.Set("Authorization", "Bearer "+p.token)
	}
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		req.Header.Set(name, value)
	}
	response, err := http.DefaultClient.Do(req)
	require.NoError(p.t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	require.NoError(p.t, err)
	return pulled{response.StatusCode, response.Header, string(text)}
}

func (p puller) get(status int, path string, headers ...string) pulled {
	p.t.Helper()
	r := p.send("GET", path, "", headers...)
	require.Equal(p.t, status, r.status, "%s: %.300s", path, r.body)
	return r
}

// fails requires an error in the registry's format, and returns its message.
func (p puller) fails(status int, code, path string) string {
	p.t.Helper()
	errors := decoded[distribution.ErrorResponse](p.t, p.get(status, path).body).Errors
	require.Len(p.t, errors, 1)
	assert.Equal(p.t, code, errors[0].Code, path)
	return errors[0].Message
}

// verified returns a manifest or a blob that has the digest in its header.
func (p puller) verified(repository, kind, reference string) (body, digest string) {
	p.t.Helper()
	path := "/v2/" + repository + "/" + kind + "/" + reference
	r := p.get(200, path)
	digest = fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(r.body)))
	require.Equal(p.t, digest, r.header.Get("Docker-Content-Digest"))
	if strings.HasPrefix(reference, "sha256:") {
		require.Equal(p.t, reference, digest)
	}
	head := p.send("HEAD", path, "")
	require.Equal(p.t, []string{digest, fmt.Sprint(len(r.body))},
		[]string{head.header.Get("Docker-Content-Digest"), head.header.Get("Content-Length")})
	return r.body, digest
}

type pulledImage struct {
	digest string
	layers []string
	files  map[string]string
}

func (p puller) pull(repository, reference string) (image pulledImage) {
	p.t.Helper()
	text, digest := p.verified(repository, "manifests", reference)
	image = pulledImage{digest: digest, files: map[string]string{}}
	text, _ = p.verified(repository, "manifests", decoded[oci.Index](p.t, text).Manifests[1].Digest.String())
	manifest := decoded[oci.Manifest](p.t, text)
	text, _ = p.verified(repository, "blobs", manifest.Config.Digest.String())
	require.Equal(p.t, "arm64", decoded[oci.Image](p.t, text).Architecture)
	for _, layer := range manifest.Layers {
		text, digest = p.verified(repository, "blobs", layer.Digest.String())
		require.Len(p.t, text, int(layer.Size))
		image.layers = append(image.layers, digest)
		archive := tar.NewReader(strings.NewReader(text))
		for h, err := archive.Next(); err != io.EOF; h, err = archive.Next() {
			require.NoError(p.t, err)
			if content, _ := io.ReadAll(archive); h.Typeflag == tar.TypeReg {
				image.files[h.Name] = string(content)
			}
		}
	}
	return image
}

func (p puller) bucketClient(name string, flags ...string) *s3.Client {
	key := decoded[api.Credential](p.t,
		p.admin.must(append([]string{"access", "key", "create", name, "-o", "json"}, flags...)...))
	return s3.New(s3.Options{
		BaseEndpoint: &p.s3, Region: "us-east-1", UsePathStyle: true,
		Credentials: credentials.NewStaticCredentialsProvider(key.AccessKey, key.SecretKey, ""),
	})
}

// modelFiles has small files before, between and after two that get their own layers, on several pages of a listing.
func modelFiles(config string) map[string]string {
	files := map[string]string{
		"config.json": config, "empty": "", "weights/1": strings.Repeat("one ", 300_001),
		"weights/2": strings.Repeat("two!", 700_000), "weights/1.json": "{}", "z/grüße": "z",
	}
	for i := range 260 {
		files[fmt.Sprint("vocabulary/", i)] = fmt.Sprint(i)
	}
	return files
}

func TestImages_AReleaseIsPulledByEachRefAndSharesItsLargeLayers(t *testing.T) {
	const dir, repository = "/models/Acme/LLM", "models/acme/llm"
	p := newPuller(t)
	p.publish(dir, "v1", modelFiles("1"))
	assert.Contains(t, p.admin.must("release", "show", dir), "has no digest yet")
	v1 := p.pull(repository, "v1")
	assert.Equal(t, modelFiles("1"), v1.files)
	assert.Contains(t, p.admin.must("release", "show", dir), p.node[len("http://"):]+"/"+repository+"@"+v1.digest+"\n")

	p.publish(dir, "lr=3", modelFiles("2"))
	p.admin.must("release", "tag", dir, "lr=3", "Best")
	p.admin.must("release", "branch", dir, "v1", "dev")
	shown := decoded[struct {
		api.Release
		Image api.Image
	}](t, p.admin.must("release", "show", dir, "--build-image", "-o", "json"))
	v2 := p.pull(repository, shown.Image.Digest)
	assert.Equal(t, modelFiles("2"), v2.files)
	assert.Equal(t, v1.layers[:2], v2.layers[:2])
	assert.Len(t, v2.layers, 3)
	for tag, want := range map[string]string{
		"latest": v2.digest, "main": v2.digest, "Best": v2.digest, shown.ID: v2.digest, "dev": v1.digest,
	} {
		_, digest := p.verified(repository, "manifests", tag)
		assert.Equal(t, want, digest, tag)
	}

	// The digest depends on nothing but the files.
	p.publish("/datasets/other", "first", modelFiles("1"))
	assert.Equal(t, v1, p.pull("datasets/other", v1.digest))

	var tags []string
	for path := "/v2/" + repository + "/tags/list?n=4"; path != ""; {
		page := p.get(200, path)
		tags = append(tags, decoded[distribution.TagList](t, page.body).Tags...)
		path, _, _ = strings.Cut(strings.TrimPrefix(page.header.Get("Link"), "<"), ">")
	}
	assert.IsIncreasing(t, tags)
	assert.Subset(t, tags, []string{"Best", "dev", "latest", "v1", shown.ID})
	assert.Len(t, tags, 6, "the two ids, but not lr=3")
	assert.JSONEq(t, `{"name":"`+repository+`","tags":[]}`, p.get(200, "/v2/"+repository+"/tags/list?n=0").body)

	for _, layer := range v1.layers[1:] {
		path := "/v2/" + repository + "/blobs/" + layer
		whole := p.get(200, path).body
		end := len(whole)
		for _, r := range [][2]int{{0, 1}, {500, 1030}, {1023, end}, {100_000, 200_001}, {end - 1500, end - 3}} {
			part := p.get(206, path, fmt.Sprintf("Range: bytes=%d-%d", r[0], r[1]-1))
			require.True(t, whole[r[0]:r[1]] == part.body, "range %v", r)
			assert.Equal(t, fmt.Sprintf("bytes %d-%d/%d", r[0], r[1]-1, end), part.header.Get("Content-Range"))
		}
		p.get(416, path, fmt.Sprintf("Range: bytes=%d-", end))
	}

	// A pull has leased the release, so it outlasts a deletion. The name ends immediately.
	p.admin.must("release", "rm", dir, "v1")
	p.fails(404, "MANIFEST_UNKNOWN", "/v2/"+repository+"/manifests/v1")
	assert.Equal(t, v1, p.pull(repository, v1.digest))
}

func TestImages_ARuleBuildsThemAtPublication(t *testing.T) {
	p := newPuller(t)
	assert.Contains(t, p.admin.must("storage", "lifecycle", "set", "/models/", "--build-images"), "build images")
	p.publish("/models/llm", "v1", map[string]string{"w": "w"})
	require.Eventually(t, func() bool {
		return strings.Contains(p.admin.must("release", "show", "/models/llm"), "models/llm@sha256:")
	}, time.Minute, 50*time.Millisecond)
}

func TestImages_ErrorsHaveTheFormatOfARegistry(t *testing.T) {
	p := newPuller(t)
	p.publish("/models/llm", "v1", map[string]string{"w": "w"})
	p.publish("/models/llm", "bad", map[string]string{"a/.wh.w": "w"})
	unknown := "sha256:" + strings.Repeat("0", 64)
	assert.Contains(t, p.fails(409, "MANIFEST_INVALID", "/v2/models/llm/manifests/bad"), "rename a/.wh.w")
	assert.Contains(t, p.admin.must("release", "show", "/models/llm", "bad"), "rename a/.wh.w")
	p.fails(404, "NAME_UNKNOWN", "/v2/models/other/manifests/v1")
	p.fails(404, "NAME_UNKNOWN", "/v2/models/tags/list")
	p.fails(404, "MANIFEST_UNKNOWN", "/v2/models/llm/manifests/v2")
	p.fails(404, "MANIFEST_UNKNOWN", "/v2/models/llm/manifests/"+unknown)
	p.fails(404, "MANIFEST_UNKNOWN", "/v2/models/llm/manifests/"+p.pull("models/llm", "v1").layers[0])
	p.fails(404, "BLOB_UNKNOWN", "/v2/models/llm/blobs/"+unknown)
	p.fails(400, "DIGEST_INVALID", "/v2/models/llm/blobs/sha256:12")
	p.fails(400, "NAME_INVALID", "/v2/models/LLM/manifests/v1")
	p.fails(404, "UNSUPPORTED", "/v2/models/llm/referrers/"+unknown)
	for _, request := range [][2]string{
		{"POST", "blobs/uploads/"}, {"PUT", "manifests/v1"}, {"DELETE", "manifests/v1"},
	} {
		r := p.send(request[0], "/v2/models/llm/"+request[1], "{}")
		assert.Equal(t, 405, r.status)
		assert.Regexp(t, `"UNSUPPORTED".*tiercel put`, r.body)
	}
}

func TestImages_HaveTheRightsOfTheirRelease(t *testing.T) {
	p := newPuller(t)
	p.publish("/models/a/Secret", "v1", map[string]string{"w": "secret", "sub/x": "x"})
	p.publish("/models/b/own", "v1", map[string]string{"w": "own"})
	secret := p.pull("models/a/secret", "v1")
	other, part := p.as("other", "--grant", "read:/models/b/"), p.as("part", "--grant", "read:/models/a/Secret/sub/")
	stranger := p.as("stranger", "--tenant", "acme", "--role", "admin")
	for _, path := range []string{
		"manifests/v1", "manifests/" + secret.digest, "blobs/" + secret.layers[0], "tags/list",
	} {
		denied := other.fails(403, "DENIED", "/v2/models/a/secret/"+path)
		assert.Equal(t, strings.Replace(denied, "secret", "absent", 1),
			other.fails(403, "DENIED", "/v2/models/a/absent/"+path), "the answer shows that it exists")
		part.fails(403, "DENIED", "/v2/models/a/secret/"+path)
		stranger.fails(404, "NAME_UNKNOWN", "/v2/models/a/secret/"+path)
		p.visitor().fails(401, "UNAUTHORIZED", "/v2/models/a/secret/"+path)
	}
	other.fails(404, "BLOB_UNKNOWN", "/v2/models/b/own/blobs/"+secret.layers[0])
	other.fails(404, "MANIFEST_UNKNOWN", "/v2/models/b/own/manifests/"+secret.digest)
	part.get(403, "/api/v1/storage/releases/image?directory=/models/a/Secret&name=v1")

	// Another spelling does not take the name, and does not block a caller who cannot see it.
	reader := p.as("reader", "--grant", "read:/models/a/Secret/")
	p.publish("/models/a/secret", "v1", map[string]string{"w": "forged"})
	assert.Contains(t, p.fails(409, "NAME_INVALID", "/v2/models/a/secret/manifests/v1"), "/models/a/Secret/ or")
	assert.Equal(t, secret, reader.pull("models/a/secret", "v1"))

	// A Deny of one file covers the image.
	_, err := p.bucketClient("s3", "--role", "admin").PutBucketPolicy(t.Context(), &s3.PutBucketPolicyInput{
		Bucket: new("models"), Policy: new(`{"Statement":{"Effect":"Deny","Principal":"*","Action":"s3:GetObject",` +
			`"Resource":"arn:aws:s3:::models/a/Secret/w"}}`),
	})
	require.NoError(t, err)
	reader.fails(403, "DENIED", "/v2/models/a/secret/blobs/"+secret.layers[0])
	reader.fails(403, "DENIED", "/v2/models/a/secret/manifests/v1")
}

func TestImages_ALoginExchangesNothingButItsOwnToken(t *testing.T) {
	p := newPuller(t)
	reader, visitor := p.as("reader", "--role", "read-only"), p.visitor()
	basic := func(password string) string {
		return "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte("anyone:"+password))
	}
	assert.Equal(t, `Bearer realm="`+p.node+`/v2/token",service="tiercel"`,
		visitor.get(401, "/v2/").header.Get("WWW-Authenticate"))
	assert.Contains(t, visitor.get(200, "/v2/token", basic(reader.token+"\n")).body, `"token":"`+reader.token+`"`)
	visitor.get(401, "/v2/token", basic("tiercel_wrong"))
	visitor.get(200, "/v2/", basic(reader.token))
	visitor.token = decoded[struct{ Token string }](t, visitor.get(200, "/v2/token").body).Token
	visitor.get(401, "/v2/")
	visitor.get(401, "/api/v1/storage/files")
}
