package procs

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
)

// secure reports whether the cluster runs with --secure, which is the default.
func (o *Options) secure() bool { return o.Plain == "" && o.TLS == nil }

// Access returns the admin's current access. Reauthorize replaces it.
func (c *Cluster) Access() *Access { return c.access.Load() }

func (c *Cluster) setAccess(a *Access) {
	if network := c.opt.Network; network != nil {
		// The nodes cannot be reached from the caller's network namespace, only from that of the Network's client.
		a.transport.DialContext = network.Client.Dial
	}
	c.access.Store(a)
}

// currentAccess sends each request with the cluster's access of that moment.
type currentAccess struct{ cluster *Cluster }

// RoundTrip implements http.RoundTripper.
func (a currentAccess) RoundTrip(r *http.Request) (*http.Response, error) {
	return a.cluster.Access().RoundTrip(r)
}

// authorize creates the admin's credentials and a join token through a ready node.
func (c *Cluster) authorize(n *Node, joinFlags ...string) error {
	o := operator{binary: n.program(), dataDir: n.dir, host: n.host()}
	a, err := o.authorize(filepath.Join(c.opt.Dir, "ca.crt"))
	if err != nil {
		return err
	}
	c.setAccess(a)
	var join struct{ Token string }
	err = o.create("join-token", &join, joinFlags...)
	c.joinToken = join.Token
	return err
}

// Reauthorize does what an operator does on the first node after a takeover, a recovery or a restore, which suspend
// credentials and may replace the CA. It creates new credentials, and a rejoin token for the next starts of the others.
func (c *Cluster) Reauthorize(n *Node) error { return c.authorize(n, "--rejoin") }

// JoinToken returns the token with which nodes join a secure cluster.
func (c *Cluster) JoinToken() string { return c.joinToken }

func (c *Cluster) linkSecretsFile() string { return filepath.Join(c.opt.Dir, "link-secrets.yaml") }

// hasLinkSecrets reports whether the nodes get --link-secrets. The file is private, so several users cannot share it.
func (o *Options) hasLinkSecrets() bool { return o.secure() && o.FirstUID == 0 }

// AllowLinkTo creates a link token in a secure peer, and gives it to all nodes under a name for --token-name. It
// replaces the earlier peer. All running nodes must be ready; they use the token a moment later.
func (c *Cluster) AllowLinkTo(peer *Cluster, name, tenant string) error {
	var made struct{ Token string }
	request := fmt.Sprintf(`{"name":%q,"tenant":%q,"role":"link"}`, name, tenant)
	if err := peer.Do(peer.Nodes[0], http.MethodPost, "/tokens", nil, request, &made); err != nil {
		return err
	}
	text := fmt.Appendf(nil, "secrets: [{name: %q, token: %q, ca: %q}]", name, made.Token, peer.Access().CAFile)
	if err := os.WriteFile(c.linkSecretsFile(), text, 0o600); err != nil {
		return err
	}
	for _, n := range c.All() {
		// On SIGHUP a node reloads its link secrets.
		n.Hangup()
	}
	return nil
}
