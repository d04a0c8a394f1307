package drill

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/stretchr/testify/require"

	"tiercel/httpapi/api"
	"tiercel/tools/procs"
)

// stsCluster is three nodes with authentication, and with the files a and b in /models/llm/.
type stsCluster struct {
	t         *testing.T
	doors     []frontDoor
	tokenFile string
	fileKey   api.Credential // of the principal "filed" in the token file
}

func startSTSCluster(t *testing.T) *stsCluster {
	dir, local := t.TempDir(), &fortress{t: t}
	c := &stsCluster{t: t, tokenFile: filepath.Join(dir, "tokens.yaml")}
	key := local.must("key", "create", "--file", c.tokenFile, "--name=filed", "--role=read-write", "--tenant=default",
		"-o", "json")
	require.NoError(t, json.Unmarshal([]byte(key), &c.fileKey))
	for _, n := range startCluster(t, procs.Options{Nodes: 3, Args: []string{"--auth-tokens", c.tokenFile}}).Nodes {
		c.doors = append(c.doors, doorOf(t, n))
	}
	c.doors[0].run("put doc.go /models/llm/a")
	c.doors[0].run("put doc.go /models/llm/b")
	return c
}

func (c *stsCluster) sts(key aws.CredentialsProvider) *sts.Client {
	o := s3Client(c.doors[1].s3).Options()
	return sts.New(sts.Options{
		BaseEndpoint: o.BaseEndpoint, Region: o.Region, Retryer: o.Retryer, HTTPClient: o.HTTPClient, Credentials: key,
	})
}

// session returns a client for each node. All share one session, which must work immediately.
func (c *stsCluster) session(from aws.CredentialsProvider) (clients []*s3.Client) {
	value, err := from.Retrieve(c.t.Context())
	require.NoError(c.t, err)
	for _, d := range c.doors {
		o := s3Client(d.s3).Options()
		o.Credentials = credentials.StaticCredentialsProvider{Value: value}
		clients = append(clients, s3.New(o))
		require.NoError(c.t, c.get(s3.New(o), "llm/a"))
	}
	return clients
}

func (c *stsCluster) get(client *s3.Client, key string) error {
	out, err := client.GetObject(c.t.Context(), &s3.GetObjectInput{Bucket: new("models"), Key: &key})
	if err != nil {
		return err
	}
	return out.Body.Close()
}

// requireEnd requires that revoke ends a session on all nodes, and also an upload that is in flight.
func (c *stsCluster) requireEnd(session []*s3.Client, revoke func()) {
	t := c.t
	t.Helper()
	link, err := s3.NewPresignClient(session[2]).PresignPutObject(t.Context(),
		&s3.PutObjectInput{Bucket: new("models"), Key: new("llm/a")})
	require.NoError(t, err)
	body, upload := io.Pipe()
	defer upload.Close()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPut, link.URL, body)
	require.NoError(t, err)
	req.ContentLength = 1 << 30
	req.Header.Set("Expect", "100-continue")
	go func() {
		transport := &http.Transport{ExpectContinueTimeout: procs.Timeout, TLSClientConfig: c.doors[2].s3.TLS}
		if resp, err := transport.RoundTrip(req); err == nil {
			_ = resp.Body.Close()
		}
		_ = body.Close()
	}()
	interrupted := func() bool {
		_, err := upload.Write(make([]byte, 32<<10))
		return err != nil
	}
	require.False(t, interrupted())
	revoke()
	require.True(t, procs.Until(procs.Timeout, interrupted))
	for _, client := range session {
		require.True(t, procs.Until(procs.Timeout, func() bool {
			return strings.Contains(fmt.Sprint(c.get(client, "llm/a")), "InvalidToken")
		}))
	}
}

func TestSTS_SessionsWorkAndEndOnAllNodes(t *testing.T) {
	c := startSTSCluster(t)
	assume := func(name string, key api.Credential) []*s3.Client {
		client := c.sts(credentials.NewStaticCredentialsProvider(key.AccessKey, key.SecretKey, ""))
		narrow := func(o *stscreds.AssumeRoleOptions) {
			o.RoleSessionName = "nightly"
			o.Policy = new(`{"Statement":{"Effect":"Allow","Action":"s3:*","Resource":"arn:aws:s3:::models/llm/a"}}`)
		}
		return c.session(stscreds.NewAssumeRoleProvider(client, "arn:aws:iam::default:user/"+name, narrow))
	}
	first := assume("filed", c.fileKey)
	require.ErrorContains(t, c.get(first[0], "llm/b"), "the policy of the session does not allow it")
	who, err := c.sts(first[0].Options().Credentials).GetCallerIdentity(t.Context(), nil)
	require.NoError(t, err)
	require.Equal(t, "arn:aws:iam::default:user/filed", *who.Arn)

	c.requireEnd(first, func() { c.doors[0].run("access rotate-sealing-key") })
	c.requireEnd(assume("app", c.doors[0].create("app")), func() { c.doors[0].run("access key revoke app") })
	c.requireEnd(assume("filed", c.fileKey), func() {
		(&fortress{t: t}).must("key", "revoke", "--file", c.tokenFile, "filed")
	})
	require.Contains(t, c.doors[0].run("audit --principal session:nightly -o json"), "AssumeRole")
}
