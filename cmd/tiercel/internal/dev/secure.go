package dev

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/internal/trust/certs"
	"tiercel/internal/trust/tokens"
)

// secured are the files of a local cluster under TLS and tokens. They are made once, and
// used again by later runs on the same directory.
type secured struct {
	certs  string // directory
	tokens string // of the servers
	admin  string // a file with one token, for the person at the terminal

	linkSecrets string // empty: there is one site
}

// secure creates any missing certificates, tokens and keys for n nodes.
func secure(dir string, n int) (*secured, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	s := &secured{
		certs: filepath.Join(dir, "certs"), tokens: filepath.Join(dir, "tokens.yaml"),
		admin: filepath.Join(dir, "admin.token"),
	}
	now := time.Now()
	// Here and below, a conflict means that an earlier run has made the files. They are reused.
	if _, err := certs.InitCA(s.certs, now); err != nil && model.CodeOf(err) != model.CodeConflict {
		return nil, err
	}
	for i := range n {
		_, err := certs.Issue(certs.Request{
			Dir: s.certs, Name: nodeName(i), Names: []string{"127.0.0.1", "localhost"}, Days: certs.NodeDays,
		}, now)
		if err != nil && model.CodeOf(err) != model.CodeConflict {
			return nil, err
		}
	}
	if err := s.admit(); err != nil {
		return nil, err
	}
	return s, s.admitS3()
}

// s3Key is the file with an S3 key for the person at the terminal, as variables of the environment.
func (s *secured) s3Key() string { return filepath.Join(filepath.Dir(s.tokens), "s3.env") }

// admitS3 makes that key unless it exists, and writes its file. The nodes know the key from their start.
func (s *secured) admitS3() error {
	table, err := tokens.Read(s.tokens)
	if err != nil {
		return err
	}
	key := access.Key{Entry: access.Entry{Name: "admin-s3", Role: model.RoleAdmin, Cluster: true}}
	if i := slices.IndexFunc(table.Keys(), func(k access.Key) bool { return k.Name == key.Name }); i >= 0 {
		key = table.Keys()[i]
	} else if key.Access, key.Secret, err = access.NewKey(rand.Reader); err == nil {
		err = tokens.AddKey(s.tokens, key)
	}
	if err != nil {
		return err
	}
	text := fmt.Appendf(nil, "AWS_ACCESS_KEY_ID=%s\nAWS_SECRET_ACCESS_KEY=%s\n", key.Access, key.Secret)
	return os.WriteFile(s.s3Key(), text, 0o600)
}

// admit creates the user's admin token and adds it to the token file. The secret is written first, so that the next
// start can finish an interrupted one.
func (s *secured) admit() error {
	_, err := os.Stat(s.tokens)
	// The token file is created below, together with the admin's entry. So if it exists, it has that entry.
	known := err == nil
	text, err := os.ReadFile(s.admin)
	switch {
	case known && err == nil:
		return nil
	case known && errors.Is(err, os.ErrNotExist):
		return model.Errorf(model.CodeConflict, starting, "%s is gone, and %s knows no secret, only its hash: "+
			"'tiercel security token-file create --file %[2]s --name me --role admin' prints another one, to be "+
			"written to %[1]s",
			s.admin, s.tokens)
	case errors.Is(err, os.ErrNotExist):
		secret, err := access.NewSecret(rand.Reader)
		if err != nil {
			return err
		}
		text = []byte(secret + "\n")
		if err := os.WriteFile(s.admin, text, 0o600); err != nil {
			return model.Errorf(model.CodeUnavailable, starting, "%s cannot be written: %w", s.admin, err)
		}
	case err != nil:
		return model.Errorf(model.CodeUnavailable, starting, "%s cannot be read: %w", s.admin, err)
	}
	hash, err := access.HashOf(strings.TrimSpace(string(text)))
	if err != nil {
		return model.Errorf(model.CodeInvalidArgument, starting,
			"%s holds no token; remove it, and another one is made: %w", s.admin, err)
	}
	return tokens.Add(s.tokens, access.Entry{Name: "admin", Hash: hash, Role: model.RoleAdmin, Cluster: true})
}

func nodeName(i int) string { return fmt.Sprintf("node-%d", i+1) }

// args are the flags of the i-th node.
func (s *secured) args(i int) []string {
	pair := certs.PairOf(s.certs, nodeName(i))
	args := []string{"--auth-tokens", s.tokens, "--tls-cert", pair.Cert, "--tls-key", pair.Key, "--tls-ca", s.ca()}
	if s.linkSecrets != "" {
		args = append(args, "--link-secrets", s.linkSecrets)
	}
	return args
}

func (s *secured) ca() string { return filepath.Join(s.certs, "ca.crt") }

// environment returns the shell commands that set the authority and the token.
func (s *secured) environment() string {
	return fmt.Sprintf("\n  export TIERCEL_TLS_CA=%s\n  export TIERCEL_TOKEN=$(cat %s)", s.ca(), s.admin)
}

// more returns instructions for managing other tokens.
func (s *secured) more() string {
	return fmt.Sprintf(`
The tokens that all nodes know are in %[1]s; make, see and revoke others:

  tiercel security token-file create --file %[1]s --name me --role read-write --tenant acme
  tiercel security token-file ls --file %[1]s
  tiercel security token-file revoke me --file %[1]s
`, s.tokens)
}

func (s *secured) curl() string {
	return `--cacert $TIERCEL_TLS_CA -H "Authorization: Bearer $TIERCEL_TOKEN" `
}
