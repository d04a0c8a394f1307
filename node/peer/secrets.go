package peer

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/internal/trust/tokens"
)

const maxFileBytes = 1 << 20

// secret is one entry of the file. The zero value is that of a link without a token.
type secret struct {
	Name      string   `yaml:"name"`
	Token     string   `yaml:"token"`
	CA        string   `yaml:"ca"`
	Endpoints []string `yaml:"endpoints"`

	roots *x509.CertPool // nil: those of the system
}

// yamlLine finds the place in an error of the parser. The rest of the error may quote a token.
var yamlLine = regexp.MustCompile(`line \d+: `)

func readSecrets(path string) (map[string]secret, error) {
	// The file has tokens in clear, so other users must have no access to it.
	text, err := readFile(path, 0o077)
	if err != nil {
		return nil, err
	}
	var doc struct {
		Secrets []secret `yaml:"secrets"`
	}
	dec := yaml.NewDecoder(bytes.NewReader(text))
	dec.KnownFields(true)
	if err := dec.Decode(&doc); errors.Is(err, io.EOF) {
		return nil, errors.New(`it is empty; write "secrets: []" if there are none yet`)
	} else if err != nil {
		return nil,
			fmt.Errorf(`%sit must be YAML with a list "secrets" of name, token, and optionally ca and endpoints`,
				yamlLine.FindString(err.Error()))
	}
	byName := map[string]secret{}
	for i, s := range doc.Secrets {
		// The names of secrets have the same syntax as those of tenants.
		if _, twice := byName[s.Name]; twice || model.CheckTenant(s.Name) != nil {
			return nil, fmt.Errorf("secret %d needs a unique name of 1 to 63 characters: a-z, 0-9, _ and -", i+1)
		}
		if err := s.load(filepath.Dir(path)); err != nil {
			return nil, fmt.Errorf("secret %s: %w", s.Name, err)
		}
		byName[s.Name] = s
	}
	return byName, nil
}

// readFile reads a small regular file that has none of the forbidden permissions.
func readFile(path string, forbidden os.FileMode) ([]byte, error) {
	switch info, err := os.Stat(path); {
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular() || info.Size() > maxFileBytes:
		return nil, fmt.Errorf("it is not a regular file of at most %d bytes", maxFileBytes)
	case tokens.OthersAccess(info)&forbidden != 0:
		return nil, fmt.Errorf("others on this machine have access to it (%#o); chmod 600 it", info.Mode().Perm())
	}
	return os.ReadFile(path)
}

// load checks an entry, and reads its authority.
func (s *secret) load(dir string) (err error) {
	// HashOf is called only to check the form of the token.
	if _, err := access.HashOf(s.Token); err != nil {
		return errors.New("token: it is not one that 'tiercel access token create' has printed")
	}
	for i, text := range s.Endpoints {
		u, ok := parseEndpoint(text)
		if !ok {
			return fmt.Errorf(badEndpoint, i+1)
		}
		s.Endpoints[i] = u.String()
	}
	if s.CA == "" {
		return nil
	}
	if !filepath.IsAbs(s.CA) {
		s.CA = filepath.Join(dir, s.CA)
	}
	// A certificate is public, so others may read it. It only must not be writable by everybody.
	pem, err := readFile(s.CA, 0o002)
	if err != nil {
		return fmt.Errorf("ca: %w", err)
	}
	if s.roots = x509.NewCertPool(); !s.roots.AppendCertsFromPEM(pem) {
		return fmt.Errorf("ca: %s has no certificate in PEM form", s.CA)
	}
	return nil
}

// badEndpoint does not quote the endpoint, which may hold a password.
const badEndpoint = "endpoint %d must be a URL such as https://node-1.example:8880, without a user, path or query"

const maxEndpointBytes = 300

// parseEndpoint returns the URL in lower case, and reports whether it consists of only a scheme and a host with an
// optional port.
func parseEndpoint(text string) (*url.URL, bool) {
	text = strings.ToLower(strings.TrimSuffix(text, "/"))
	u, err := url.Parse(text)
	return u, err == nil && len(text) <= maxEndpointBytes && (u.Scheme == "http" || u.Scheme == "https") &&
		u.Hostname() != "" && text == u.Scheme+"://"+u.Host
}

// allows returns why the token may not be sent to an endpoint, or nil.
func (s *secret) allows(u *url.URL) error {
	loopback := u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback()
	switch {
	case s.Token != "" && u.Scheme != "https" && !loopback:
		return invalid("the token would go to %s unencrypted; use https://", u)
	// An entry without the key allows all endpoints, and one with an empty list allows none.
	case s.Endpoints != nil && !slices.Contains(s.Endpoints, u.String()):
		return invalid("%s is not among the endpoints of the secret %s in --link-secrets", u, s.Name)
	}
	return nil
}

func invalid(format string, args ...any) error {
	return model.Errorf(model.CodeInvalidArgument, "link", format, args...)
}
