package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

func parsePath(dst *string, v string) error {
	if strings.ContainsRune(v, 0) {
		return errors.New("must not contain a NUL byte")
	}
	*dst = v
	return nil
}

// checkAccess finds settings of access that make no sense without others.
func checkAccess(s *Server) []error {
	var problems []error
	if (s.TLSCert == "") != (s.TLSKey == "") {
		problems = append(problems,
			errors.New("tls-cert and tls-key: give both or none; 'tiercel security certs node' makes them"))
	}
	// If only one of the two is missing, the check above has reported it.
	if s.TLSCA != "" && s.TLSCert == "" && s.TLSKey == "" {
		problems = append(problems, errors.New("tls-ca: other nodes require a certificate from this node; "+
			"give --tls-cert and --tls-key, made by 'tiercel security certs node'"))
	}
	if s.TLSClients == "require" && s.TLSCA == "" {
		problems = append(problems,
			errors.New("tls-client-auth: require needs --tls-ca, the authority of the clients' certificates"))
	}
	if s.Keyring != "" && s.KeyringCommand != "" {
		problems = append(problems, errors.New("keyring and keyring-command: give only one of them"))
	}
	return slices.Concat(problems, checkRootKey(s), checkNoAuth(s), checkExposure(s))
}

// Parts of messages that name a missing protection and how to add it.
const (
	lacksTokens = "authentication (--auth-tokens FILE, made by 'tiercel security token-file create')"
	lacksTLS    = "TLS (--tls-cert and --tls-key FILE, made by 'tiercel security certs init-ca' and " +
		"'tiercel security certs node')"
	lacksMutual = "mutual TLS (--tls-cert, --tls-key and --tls-ca FILE, made by 'tiercel security certs init-ca' " +
		"and 'tiercel security certs node')"
)

// checkExposure applies the rule that nothing is served beyond loopback without both
// authentication and TLS unless the operator says so. Between nodes the certificate is
// the authentication.
func checkExposure(s *Server) []error {
	// A managed node always has TLS and authentication.
	if s.Insecure || s.Managed() {
		return nil
	}
	var http, rpc []string
	if !s.Authenticates() {
		http = append(http, lacksTokens)
	}
	if s.TLSCert == "" {
		http = append(http, lacksTLS)
	}
	if s.TLSCA == "" || s.TLSCert == "" {
		rpc = append(rpc, lacksMutual)
	}
	var problems []error
	for _, l := range []struct {
		name, address string
		lacks         []string
	}{{"http", s.HTTP, http}, {"s3", s.S3, http}, {"rpc", s.RPC, rpc}} {
		host, _, err := splitAddress(l.address)
		// A value that is not host:port opens no listener. If it is invalid, its parser reports that.
		if err != nil || isLoopback(host) || len(l.lacks) == 0 {
			continue
		}
		problems = append(problems,
			fmt.Errorf(
				"%s: %s can be reached from other machines, without %s; use --secure, which needs no files, "+
					"or add what is missing, listen on 127.0.0.1, or add --insecure if this network is trusted",
				l.name, l.address, strings.Join(l.lacks, " and without ")))
	}
	return problems
}

// Warnings returns warnings about listeners that these settings leave unprotected.
func (s *Server) Warnings() []string {
	out := s.closedWarnings()
	if missing := s.Exposed(); s.Insecure && missing != "" {
		out = append(out, "other machines can reach this node unprotected, as --insecure allows: "+missing)
	}
	// checkExposure allows an rpc port on loopback without mutual TLS. Tokens do not apply to that port, so local users
	// could bypass them there.
	if host, _, err := splitAddress(s.RPC); err == nil && isLoopback(host) && s.Authenticates() &&
		!s.Managed() && (s.TLSCA == "" || s.TLSCert == "") {
		out = append(out, "tokens guard --http only: every process of this machine can speak to --rpc as if it were "+
			"a node, without a token; "+
			"to keep them out, add "+lacksMutual)
	}
	return out
}

// Exposed describes the protections missing from listeners beyond loopback, or returns "".
func (s *Server) Exposed() string {
	// checkExposure reports nothing under --insecure, so ask it about a copy without that setting.
	bare := *s
	bare.Insecure = false
	var out []string
	for _, err := range checkExposure(&bare) {
		out = append(out, err.Error())
	}
	return strings.Join(out, "; ")
}
