package config

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"
)

var hostPattern = regexp.MustCompile(`^(\*|(\*\.)?[a-z0-9_-]+(\.[a-z0-9_-]+)*)$`)

func parseHosts(dst *[]string, v string) error {
	*dst = nil
	for name := range strings.FieldsFuncSeq(strings.ToLower(v), func(r rune) bool { return r == ',' || r == ' ' }) {
		if !hostPattern.MatchString(name) {
			return fmt.Errorf("%q is not a DNS name, *.DOMAIN or *; write it without a scheme or a port", name)
		}
		*dst = append(*dst, name)
	}
	return nil
}

func parseBalancers(dst *[]netip.Prefix, v string) error {
	*dst = nil
	for text := range strings.FieldsSeq(strings.ReplaceAll(v, ",", " ")) {
		network, _ := netip.ParsePrefix(text)
		if ip, err := netip.ParseAddr(text); err == nil {
			network = netip.PrefixFrom(ip, ip.BitLen())
		}
		switch {
		case !network.IsValid() || network.Addr().Is4In6():
			return fmt.Errorf("%q is not an address such as 10.0.0.9, or a network such as 10.0.1.0/28", text)
		case network.Bits() == 0:
			return fmt.Errorf("%s would let every client choose its address; list only the load balancers", text)
		}
		*dst = append(*dst, network)
	}
	return nil
}

// Hosts returns the DNS names that these settings give the node: --allowed-hosts, the hosts of its addresses, and
// --s3-domain with its subdomains.
func (s *Server) Hosts() []string {
	hosts := append([]string(nil), s.AllowedHosts...)
	for _, address := range []string{s.HTTP, s.S3, s.RPC, s.Advertise} {
		if host, _, err := splitAddress(address); err == nil && host != "" {
			hosts = append(hosts, strings.ToLower(host))
		}
	}
	if domain, _, _ := strings.Cut(strings.ToLower(s.S3Domain), ":"); domain != "" {
		hosts = append(hosts, domain, "*."+domain)
	}
	return hosts
}
