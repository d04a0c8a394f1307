//go:build oidc

package drill

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"encoding/json"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/internal/trust/certs"
	"tiercel/tools/procs"
)

// providerClient is the provider's only client id, and the default audience of its tokens.
const providerClient = "tiercel"

// provider is a running third-party OpenID provider. `make drill-oidc` installs it.
type provider struct {
	t      *testing.T
	url    string
	ca     string       // the file of its CA; empty without TLS
	client *http.Client // trusts that CA
	stop   func()
}

// startProvider starts a provider without TLS. .ci/oidc/provider.js describes the flags.
func startProvider(t *testing.T, flags ...string) *provider {
	t.Helper()
	cmd, logs := exec.Command("node", append([]string{"../../.ci/oidc/provider.js"}, flags...)...), &said{}
	cmd.Stderr = logs
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	stop := sync.OnceFunc(func() {
		_ = in.Close()
		_ = cmd.Wait()
	})
	t.Cleanup(stop)
	line, err := bufio.NewReader(out).ReadString('\n')
	require.NoError(t, err, "the provider did not start; run `make drill-oidc`: %s", logs)
	return &provider{t: t, url: strings.TrimSpace(line), client: &http.Client{Timeout: procs.Timeout}, stop: stop}
}

// startTLSProvider starts a provider with a certificate from a new CA.
func startTLSProvider(t *testing.T, flags ...string) *provider {
	t.Helper()
	dir := t.TempDir()
	ca, err := certs.InitCA(dir, time.Now())
	require.NoError(t, err)
	pair, err := certs.Issue(certs.Request{Dir: dir, Name: "idp", Names: []string{"127.0.0.1"}, Days: 1}, time.Now())
	require.NoError(t, err)
	roots, err := certs.Authorities(ca.Cert)
	require.NoError(t, err)
	p := startProvider(t, append(flags, "--cert", pair.Cert, "--key", pair.Key)...)
	p.ca, p.client.Transport = ca.Cert, &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}
	return p
}

// token returns an ID token of the subject. With a negative lifetime it has expired.
func (p *provider) token(subject string, lifetime time.Duration) string {
	p.t.Helper()
	return p.mint(providerClient, map[string]any{"sub": subject}, lifetime)
}

// mint returns an ID token with any audience and claims.
func (p *provider) mint(audience string, claims map[string]any, lifetime time.Duration) string {
	p.t.Helper()
	body, err := json.Marshal(map[string]any{"audience": audience, "claims": claims, "seconds": lifetime / time.Second})
	require.NoError(p.t, err)
	resp, err := p.client.Post(p.url+"/mint", "application/json", bytes.NewReader(body))
	require.NoError(p.t, err)
	defer resp.Body.Close()
	token, err := io.ReadAll(resp.Body)
	require.NoError(p.t, err)
	require.Equal(p.t, http.StatusOK, resp.StatusCode, "%s", token)
	return string(token)
}
