package serve

import (
	"cmp"
	"errors"
	"net"
	"os"
	"strings"
	"syscall"

	"tiercel/node/config"
)

// host returns the node's failure domain: --host, or else the machine's id or name.
func host(cfg config.Server) string {
	if cfg.Host != "" {
		return cfg.Host
	}
	if id, err := os.ReadFile("/etc/machine-id"); err == nil && len(strings.TrimSpace(string(id))) > 0 {
		return strings.TrimSpace(string(id))
	}
	return hostname()
}

func hostname() string {
	name, _ := os.Hostname() // empty after an error
	return cmp.Or(name, "unknown")
}

// httpURL returns the URL for clients. If the node listens on all addresses, it uses the advertised host.
func (s *serving) httpURL(advertised string) string {
	host, port, err := net.SplitHostPort(s.listener.Addr().String())
	if err != nil {
		return ""
	}
	if ip := net.ParseIP(host); ip == nil || ip.IsUnspecified() {
		if host, _, err = net.SplitHostPort(advertised); err != nil {
			return ""
		}
	}
	scheme := "http://"
	if s.cfg.TLSCert != "" || s.cfg.Managed() {
		scheme = "https://"
	}
	return scheme + net.JoinHostPort(host, port)
}

// listenProblem describes a listen error, without the name of the system call.
func listenProblem(err error) string {
	if errors.Is(err, syscall.EADDRINUSE) {
		return "another process listens there"
	}
	var call *os.SyscallError
	if errors.As(err, &call) {
		return call.Err.Error()
	}
	return err.Error()
}
