package config

import (
	"errors"
	"net/url"
)

// Audit holds the settings of the audit log.
type Audit struct {
	Collector      string // a URL, or Stdout; empty: off
	AuthFile       string
	AllowanceBytes int64 // 0: the default
}

// Stdout is the collector that prints the records.
const Stdout = "stdout"

func parseAuditCollector(s *Server, v string) error {
	switch u, err := url.Parse(v); {
	case v == "" || v == Stdout:
	case err != nil || u.Hostname() == "" || (u.Scheme != "http" && u.Scheme != "https"):
		return errors.New("must be stdout, or a URL such as https://logs.example/tiercel")
	case u.User != nil:
		return errors.New("must have no password; give credentials with --audit-collector-auth")
	}
	s.Audit.Collector = v
	return nil
}
