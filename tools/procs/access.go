package procs

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Access is what an admin needs to use a cluster. It never changes after its creation.
type Access struct {
	Token     string      `json:"token"`      // of an admin of the cluster; empty without authentication
	AccessKey string      `json:"access_key"` // S3 key of an admin of the default tenant
	SecretKey string      `json:"secret_key"`
	CAFile    string      `json:"-"` // a copy of the managed CA; empty without --secure
	TLS       *tls.Config `json:"-"` // nil means plain HTTP

	transport *http.Transport
}

// idleConnections exceeds the number of writers of any drill, so that a request does not cost a TLS handshake.
const idleConnections = 128

// NewAccess returns the access to a cluster that runs without --secure. Both arguments may be zero.
func NewAccess(token string, config *tls.Config) *Access {
	return &Access{
		Token: token, TLS: config, AccessKey: "tiercel", SecretKey: "tiercel", // the key of a node without tokens
		transport: &http.Transport{TLSClientConfig: config, MaxIdleConnsPerHost: idleConnections},
	}
}

// Authorize creates a token and an S3 key in the cluster of a running secure node, as docs/operations/install.md
// describes. It copies the node's CA to caFile, because a client keeps its copy when the node loses its directory.
func Authorize(binary, dataDir, caFile string) (*Access, error) {
	return operator{binary: binary, dataDir: dataDir}.authorize(caFile)
}

// URL returns the URL of a listener at HOST:PORT.
func (a *Access) URL(address string) string {
	if a.TLS != nil {
		return "https://" + address
	}
	return "http://" + address
}

// Client returns a client that trusts the CA, and sends the token unless a request has an Authorization header.
func (a *Access) Client() *http.Client { return &http.Client{Transport: a} }

// Anonymous returns a client that trusts the CA, and adds no credentials.
func (a *Access) Anonymous() *http.Client { return &http.Client{Transport: a.transport} }

// RoundTrip implements http.RoundTripper for Client.
func (a *Access) RoundTrip(r *http.Request) (*http.Response, error) {
	if a.Token != "" && r.Header.Get("Authorization") == "" {
		r = r.Clone(r.Context())
		r.Header.Set("Authorization", "Bearer "+a.Token)
	}
	return a.transport.RoundTrip(r)
}

// Env returns the variables with which commands use a server as the admin.
func (a *Access) Env(server string) []string {
	return []string{"TIERCEL_SERVER=" + server, "TIERCEL_TOKEN=" + a.Token, "TIERCEL_TLS_CA=" + a.CAFile}
}

// Command prepares a command that uses a server as the admin.
func (a *Access) Command(binary, server string, args ...string) *exec.Cmd {
	cmd := exec.Command(binary, args...)
	cmd.Env = append(os.Environ(), a.Env(server)...)
	return cmd
}

// operator runs commands on the machine of a secure node, with the node's local token.
type operator struct {
	binary, dataDir string
	host            *Host // nil: this machine
}

// create runs 'tiercel access KIND create', and decodes its output. It retries during an election. Each attempt uses a
// new name, because a failed one may have taken effect.
func (o operator) create(kind string, into any, flags ...string) (err error) {
	Until(Timeout, func() bool {
		args := []string{"access", kind, "create", "-o", "json"}
		if kind != "join-token" { // these get a random name
			args = append(args, "drill-"+strings.ToLower(rand.Text()[:8]))
		}
		var stdout, stderr strings.Builder
		cmd := exec.Command(o.binary, append(args, flags...)...)
		// Nothing is inherited, so the caller's TIERCEL_SERVER or TIERCEL_TOKEN cannot replace the node's local token.
		cmd.Env = []string{"TIERCEL_DATA_DIR=" + o.dataDir}
		cmd.Stdout = &stdout
		cmd.Stderr = &stderr
		if err = o.host.Do(cmd.Run); err != nil {
			err = fmt.Errorf("create a %s in %s: %w: %s%s", kind, o.dataDir, err, &stdout, &stderr)
			return false
		}
		err = json.Unmarshal([]byte(stdout.String()), into)
		return true
	})
	return err
}

func (o operator) authorize(caFile string) (*Access, error) {
	ca, err := os.ReadFile(filepath.Join(o.dataDir, "tls", "ca.crt"))
	if err != nil {
		return nil, err
	}
	a := NewAccess("", &tls.Config{RootCAs: x509.NewCertPool()})
	if a.CAFile = caFile; !a.TLS.RootCAs.AppendCertsFromPEM(ca) {
		return nil, fmt.Errorf("the CA of %s is not in PEM", o.dataDir)
	}
	if err := os.WriteFile(caFile, ca, 0o644); err != nil { //nolint:gosec // the test chooses the path
		return nil, err
	}
	// Both commands print JSON that is decoded into a: this one fills Token, and the next AccessKey and SecretKey.
	if err := o.create("token", a, "--cluster", "--role", "admin"); err != nil {
		return nil, err
	}
	return a, o.create("key", a, "--tenant", "default", "--role", "admin")
}
