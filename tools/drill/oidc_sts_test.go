//go:build oidc

package drill

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"
)

const trainerARN = "arn:aws:iam::default:user/trainer"

// trust maps the subjects that match a pattern to the principals "viewer" and "trainer".
func (c *stsCluster) trust(p *provider, subjects string) {
	c.doors[0].run("access principal set viewer --grant read:/models/llm/")
	c.doors[0].run("access principal set trainer --grant read,write:/models/llm/")
	c.doors[0].run("access issuer set idp --url " + p.url + " --audience " + providerClient +
		" --map default/viewer:sub=" + subjects + " --map default/trainer:sub=" + subjects)
}

func identityFile(t *testing.T, jwt string) string {
	path := filepath.Join(t.TempDir(), "token")
	require.NoError(t, os.WriteFile(path, []byte(jwt+"\n"), 0o600))
	return path
}

func TestOIDC_SessionsEndWithTheirIssuerOrPrincipal(t *testing.T) {
	c, p := startSTSCluster(t), startProvider(t)
	assume := func(jwt string) *stscreds.WebIdentityRoleProvider {
		file := stscreds.IdentityTokenFile(identityFile(t, jwt))
		return stscreds.NewWebIdentityRoleProvider(c.sts(nil), trainerARN, file)
	}
	session := func() []*s3.Client {
		c.trust(p, "job-*")
		return c.session(assume(p.token("job-1", time.Hour)))
	}
	c.requireEnd(session(), func() { c.doors[0].run("access issuer rm idp") })
	c.requireEnd(session(), func() { c.trust(p, "job-2") })
	c.requireEnd(session(), func() { c.doors[0].run("access principal rm trainer") })
	_, err := assume(p.token("job-1", -time.Hour)).Retrieve(t.Context())
	require.ErrorContains(t, err, "ExpiredTokenException")
	_, err = assume(p.token("stranger", time.Hour)).Retrieve(t.Context())
	require.ErrorContains(t, err, "AccessDenied")
}

func TestOIDC_Boto3RefreshesItsSessionByItself(t *testing.T) {
	python := filepath.Join(os.Getenv("ML_ENV"), "bin", "python")
	if os.Getenv("ML_ENV") == "" || exec.Command(python, "-c", "import boto3").Run() != nil {
		missingTool(t, "boto3 of .ci/ml.txt in the environment ML_ENV")
		return
	}
	c, p := startSTSCluster(t), startProvider(t)
	c.trust(p, "job-*")

	// A load balancer over all nodes. It shortens the first session, because boto3 has no variable for that. boto3
	// refreshes 900 seconds before the end.
	var requests, sessions atomic.Int64
	via := c.doors[0].s3.Anonymous().Transport
	balancer := httptest.NewServer(&httputil.ReverseProxy{Transport: via, Rewrite: func(r *httputil.ProxyRequest) {
		r.Out.URL.Scheme, r.Out.URL.Host = "https", c.doors[requests.Add(1)%3].s3.address
		unsignedSTS := r.In.Method == http.MethodPost && r.In.URL.Path == "/" && r.In.Header.Get("Authorization") == ""
		if unsignedSTS && sessions.Add(1) == 1 {
			r.Out.URL.RawQuery = "DurationSeconds=910"
		}
	}})
	defer balancer.Close()

	job := exec.CommandContext(t.Context(), python, "testdata/web_identity.py",
		identityFile(t, p.token("job-2", time.Hour)))
	job.Env = []string{
		"HOME=" + t.TempDir(), "AWS_ENDPOINT_URL=" + balancer.URL, "AWS_ROLE_ARN=" + trainerARN,
		"AWS_WEB_IDENTITY_TOKEN_FILE=" + identityFile(t, p.token("job-1", time.Hour)),
	}
	out, err := job.CombinedOutput()
	require.NoError(t, err, "%s", out)
	t.Logf("%d requests, %d sessions", requests.Load(), sessions.Load())
	records := c.doors[0].run("audit --action AssumeRoleWithWebIdentity -o json")
	require.Contains(t, records, "job-1")
	require.Contains(t, records, "job-2")
	require.NotContains(t, records, "eyJ")
}
