package config

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"tiercel/cluster/access"
	"tiercel/store/datadir"
)

// Limits of managed certificates.
const (
	minTLSLifetime = 10 * time.Second
	maxTLSLifetime = 365 * 24 * time.Hour
	maxTLSNames    = 48
)

// Managed reports whether the cluster manages the node's certificates: because of --secure or --join-token, or because
// the data directory was started so before.
func (s *Server) Managed() bool { return s.Secure || s.JoinToken != "" || s.markedSecure }

// ManagedCA returns the file in which a managed node keeps the certificates of the cluster's authorities.
func (s *Server) ManagedCA() string { return filepath.Join(s.DataDir, "tls", "ca.crt") }

func parseJoinToken(s *Server, v string) (err error) {
	if s.JoinToken = strings.TrimSpace(v); s.JoinToken != "" {
		_, err = access.ParseJoinToken(s.JoinToken)
	}
	return err
}

func parseTLSNames(s *Server, v string) error {
	s.TLSNames = strings.FieldsFunc(strings.ToLower(v), func(r rune) bool { return r == ',' || r == ' ' })
	for _, name := range s.TLSNames {
		if !certifiable(name) {
			return fmt.Errorf("%q is not a DNS name, *.DOMAIN or an IP address; leave out scheme and port", name)
		}
	}
	if len(s.TLSNames) > maxTLSNames {
		return fmt.Errorf("has %d names; at most %d are allowed", len(s.TLSNames), maxTLSNames)
	}
	return nil
}

// certifiable reports whether a certificate can have a name. "*", 0.0.0.0 and :: stand for all hosts, and name none.
func certifiable(name string) bool {
	if ip := net.ParseIP(name); ip != nil {
		return !ip.IsUnspecified()
	}
	return name != "*" && len(name) <= 253 && hostPattern.MatchString(name)
}

// CertificateNames returns the names and addresses under which clients reach a managed node. It drops those that no
// certificate can have, such as an unusual host name, so that they do not prevent a start.
func (s *Server) CertificateNames(hostname string) []string {
	names := slices.Concat(s.Hosts(), s.TLSNames, []string{strings.ToLower(hostname)})
	return slices.DeleteFunc(names, func(name string) bool { return !certifiable(name) })
}

// applyManaged finds out whether the node is managed. If so, it replaces the defaults of the addresses.
func applyManaged(s *Server, layers []layer) {
	s.markedSecure = datadir.IsSecure(os.DirFS(s.DataDir))
	if !s.Managed() {
		return
	}
	// A managed node listens on all interfaces, unless --advertise, or else an explicit --rpc, is on loopback. Its rpc
	// port is that of --advertise. An address that the operator has set is never changed.
	host, rpcPort, _ := splitAddress(s.Advertise) // it may be empty
	if host == "" && isSet(layers, "rpc") {
		host, _, _ = splitAddress(s.RPC)
	}
	if !isLoopback(host) {
		host = "0.0.0.0"
	}
	for name, address := range s.listeners() {
		if _, port, _ := splitAddress(*address); !isSet(layers, name) {
			if name == "rpc" && rpcPort != 0 {
				port = rpcPort
			}
			*address = net.JoinHostPort(host, strconv.Itoa(port))
		}
	}
	s.s3Default = !isSet(layers, "s3")
}

// ChoosesAddress reports whether the node must find the host that it advertises, because no setting names one.
func (s *Server) ChoosesAddress() bool {
	host, port, _ := splitAddress(s.RPC)
	return s.Managed() && s.Advertise == "" && port != 0 && (host == "" || net.ParseIP(host).IsUnspecified())
}

func (s *Server) listeners() map[string]*string {
	return map[string]*string{"http": &s.HTTP, "s3": &s.S3, "rpc": &s.RPC}
}

// S3IsDefault reports whether the S3 interface has its default address.
func (s *Server) S3IsDefault() bool { return s.S3 == DefaultS3 || s.s3Default }

func isSet(layers []layer, name string) bool {
	return slices.ContainsFunc(layers, func(l layer) bool { return l.values.Exists(name) })
}

// checkManaged finds the settings that contradict managed certificates.
func checkManaged(s *Server) (problems []error) {
	add := func(wrong bool, text string) {
		if wrong {
			problems = append(problems, errors.New(text))
		}
	}
	add(s.InitialCA != "" && (!s.Managed() || len(s.Join) == 0),
		"initial-ca: it needs --secure, and --join with the rpc addresses of the nodes")
	if !s.Managed() {
		add(len(s.TLSNames) > 0, "tls-names: it needs --secure or --join-token")
		return problems
	}
	const why = "this node is secure (by --secure, --join-token or its data directory), "
	add(s.TLSCert+s.TLSKey+s.TLSCA != "",
		"tls-cert, tls-key and tls-ca: "+why+"so the cluster issues its certificate; leave them out")
	add(s.Insecure, "insecure: "+why+"and never serves without TLS; leave it out")
	// These two rules apply only until the data directory is secure. From then on, the node needs no token to start.
	add(!s.markedSecure && s.JoinToken != "" && len(s.Join) == 0,
		"join-token: it needs --join with the rpc address of a node")
	// A node with --initial-ca has the key of the authority, and needs no token to get its first certificate.
	add(!s.markedSecure && s.JoinToken+s.InitialCA == "" && len(s.Join) > 0,
		"join: a secure node needs --join-token to join; run 'tiercel access join-token create' on a node of the "+
			"cluster, with --rejoin if this node was a member and still has its disks. Do not remove --join if the "+
			"cluster exists, because this node would create a second one")
	return problems
}
