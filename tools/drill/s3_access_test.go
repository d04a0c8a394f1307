package drill

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/tools/procs"
)

// fewFiles is how many files the process of a guardedNode may open.
const fewFiles = 256

// guardedNode is a single node whose bucket "site" gets a policy.
type guardedNode struct {
	server
	dir, rest string
	web       *http.Client // reaches the S3 listener under any name
	client    *s3.Client   // names buckets by host
}

func (n *guardedNode) start(t *testing.T) {
	n.logs = &said{}
	n.cmd = exec.Command("sh", "-c", fmt.Sprintf(`ulimit -n %d && exec "$0" "$@"`, fewFiles), build(t), "server",
		"--data-dir", n.dir, "--http", "127.0.0.1:0", "--rpc", "127.0.0.1:0", "--s3", "127.0.0.1:0",
		"--secure", "--s3-domain", "s3.test", "--license", enterprise(t))
	n.cmd.Stdout, n.cmd.Stderr = n.logs, n.logs
	require.NoError(t, n.cmd.Start())
	t.Cleanup(n.kill)
	ready := regexp.MustCompile(`ready http=(\S+) .* s3=(\S+)\n`)
	require.Eventually(t, func() bool { return ready.MatchString(n.logs.String()) },
		procs.Timeout, 10*time.Millisecond, "%s", n.logs)
	addresses := ready.FindStringSubmatch(n.logs.String())
	n.Access, n.rest, n.s3 = authorize(t, n.dir), addresses[1], addresses[2]
	n.url = n.URL(n.rest)
	n.web = &http.Client{Transport: &http.Transport{
		TLSClientConfig: n.TLS,
		DialContext:     func(context.Context, string, string) (net.Conn, error) { return net.Dial("tcp", n.s3) },
	}}
	n.client = s3.New(s3Client(s3Endpoint{n.Access, "s3.test"}).Options(), func(o *s3.Options) {
		o.UsePathStyle, o.HTTPClient = false, n.web
	})
}

func (*guardedNode) text(t *testing.T, client *http.Client, url string) string {
	resp, err := client.Get("https://" + url)
	require.NoError(t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	return string(body)
}

func TestS3_Access(t *testing.T) {
	n := &guardedNode{dir: t.TempDir()}
	n.start(t)
	n.changeSettingsAtOnce(t)
	n.copyAndRemoveAllFiles(t)
	n.kill()
	n.start(t)
	t.Run("the settings have survived", n.settingsHold)
	t.Run("refusals are audited and counted", n.refusalsAreSeen)
	t.Run("idle connections leave the node its files", n.idleConnections)
}

func (n *guardedNode) changeSettingsAtOnce(t *testing.T) {
	ctx, bucket := t.Context(), new("site")
	succeeds := func(_ any, err error) { assert.NoError(t, err) }
	succeeds(n.client.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: bucket}))
	succeeds(n.client.PutObject(ctx, &s3.PutObjectInput{Bucket: bucket, Key: new("a"), Body: strings.NewReader("a")}))
	policy := `{"Statement":[{"Effect":"Allow","Principal":"*","Action":"s3:GetObject",
		"Resource":"arn:aws:s3:::site/open/*"}]}`
	cors := &types.CORSConfiguration{CORSRules: []types.CORSRule{
		{AllowedMethods: []string{"GET"}, AllowedOrigins: []string{"*"}},
	}}
	tags := &types.Tagging{TagSet: []types.Tag{{Key: new("team"), Value: new("blue")}}}
	var all sync.WaitGroup
	all.Go(func() {
		succeeds(n.client.PutBucketPolicy(ctx, &s3.PutBucketPolicyInput{Bucket: bucket, Policy: &policy}))
	})
	all.Go(func() {
		succeeds(n.client.PutBucketCors(ctx, &s3.PutBucketCorsInput{Bucket: bucket, CORSConfiguration: cors}))
	})
	all.Go(func() {
		succeeds(n.client.PutBucketTagging(ctx, &s3.PutBucketTaggingInput{Bucket: bucket, Tagging: tags}))
	})
	all.Wait()
}

func (n *guardedNode) copyAndRemoveAllFiles(t *testing.T) {
	local := filepath.Join(t.TempDir(), "all") + "/"
	for _, args := range [][]string{
		{"get", "/", local}, {"put", local, "/"}, {"tier", "move", "3", "-r", "/"}, {"rm", "-r", "--all", "/"},
	} {
		succeeds(t, n.command(args...))
	}
	assert.NoDirExists(t, local+".s3")
	assert.FileExists(t, local+"site/a")
}

func (n *guardedNode) settingsHold(t *testing.T) {
	ctx, bucket, key := t.Context(), new("site"), new("open/a b+ü%41")
	_, err := n.client.PutObject(ctx, &s3.PutObjectInput{Bucket: bucket, Key: key, Body: strings.NewReader("public")})
	require.NoError(t, err)
	assert.Equal(t, "public", string(read(t, s3Client(n.endpoint()), *bucket, *key)))
	assert.Equal(t, "public", n.text(t, n.web, "site.s3.test/open/a%20b+%C3%BC%2541"))
	signed, err := s3.NewPresignClient(n.client).PresignGetObject(ctx, &s3.GetObjectInput{Bucket: bucket, Key: key})
	require.NoError(t, err)
	assert.Contains(t, signed.URL, "//site.s3.test/open/")
	assert.Equal(t, "public", n.text(t, n.web, strings.TrimPrefix(signed.URL, "https://")))
	status, err := n.client.GetBucketPolicyStatus(ctx, &s3.GetBucketPolicyStatusInput{Bucket: bucket})
	require.NoError(t, err)
	assert.True(t, *status.PolicyStatus.IsPublic)
	_, err = n.client.GetBucketCors(ctx, &s3.GetBucketCorsInput{Bucket: bucket})
	assert.NoError(t, err)
	_, err = n.client.GetBucketTagging(ctx, &s3.GetBucketTaggingInput{Bucket: bucket})
	assert.NoError(t, err)
	acl, err := n.client.GetObjectAcl(ctx, &s3.GetObjectAclInput{Bucket: bucket, Key: key})
	require.NoError(t, err)
	require.Len(t, acl.Grants, 1)
	_, err = n.client.PutBucketAcl(ctx, &s3.PutBucketAclInput{
		Bucket: bucket, AccessControlPolicy: &types.AccessControlPolicy{Owner: acl.Owner, Grants: acl.Grants},
	})
	assert.NoError(t, err)
}

func (n *guardedNode) refusalsAreSeen(t *testing.T) {
	assert.Contains(t, n.text(t, n.web, "site.s3.test/shut"), "AccessDenied")
	metrics := n.text(t, n.Client(), n.rest+"/metrics")
	assert.Contains(t, metrics, `tiercel_http_requests_total{method="GET",route="s3",status="4xx"} 1`)
	assert.Contains(t, metrics, `tiercel_http_errors_total{code="AccessDenied",method="GET",route="s3"} 1`)
	assert.Contains(t, metrics, `tiercel_http_refused_requests_total{reason="unauthenticated"} 1`)
	assert.Eventually(t, func() bool {
		text, _ := os.ReadFile(filepath.Join(n.dir, "audit", "refused.log"))
		return strings.Contains(string(text), `"subject":"/site/shut","outcome":"AccessDenied"`)
	}, procs.Timeout, 10*time.Millisecond)
}

// A node without descriptors would leave a connection waiting, neither served nor refused. Each new connection
// evicts an idle one instead.
func (n *guardedNode) idleConnections(t *testing.T) {
	for _, address := range []string{n.s3, n.rest} {
		for range fewFiles {
			c, err := tls.Dial("tcp", address, n.TLS)
			require.NoError(t, err)
			t.Cleanup(func() { c.Close() })
			require.NoError(t, c.SetDeadline(time.Now().Add(procs.Timeout)))
			fmt.Fprint(c, "GET / HTTP/1.1\r\nHost: h\r\n\r\n")
			resp, err := http.ReadResponse(bufio.NewReader(c), nil)
			require.NoError(t, err)
			require.False(t, resp.Close, "the connection is refused")
		}
	}
	_, err := n.client.PutObject(t.Context(), &s3.PutObjectInput{
		Bucket: new("site"), Key: new("late"), Body: strings.NewReader("x"),
		StorageClass: types.StorageClassReducedRedundancy,
	})
	assert.NoError(t, err, "a client with a key can still write")
	assert.NotContains(t, n.logs.String(), "too many open files")
}
