package config

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strings"
)

// maxServices bounds the addresses of one discovery service.
const maxServices = 16

func parseDiscovery(dst *string, v string) error {
	if v == "kubernetes" {
		return errors.New("the kubernetes mode was removed, because DNS names in --join do the job: " +
			"list the pods of a headless service, such as --join tiercel-0.tiercel:8892,tiercel-1.tiercel:8892, " +
			"and leave out --discovery and --bootstrap")
	}
	return parseOneOf(dst, v, "static", "etcd", "consul")
}

// parseServices reads addresses separated by commas, each host:port or a URL.
func parseServices(dst *[]string, v string) error {
	*dst = nil
	if v == "" {
		return nil
	}
	for _, address := range strings.Split(v, ",") {
		address = strings.TrimSpace(address)
		hostPort := address
		if u, err := url.Parse(address); err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Host != "" {
			if u.Path != "" && u.Path != "/" || u.RawQuery != "" || u.User != nil {
				return fmt.Errorf("%q has more than a scheme, a host and a port; "+
					"credentials are read from the environment variables of the service's own tools", u.Redacted())
			}
			hostPort = u.Host
		}
		if host, port, err := splitAddress(hostPort); err != nil || host == "" || port == 0 {
			return fmt.Errorf("%q is neither host:port nor http(s)://host:port", address)
		}
		*dst = append(*dst, strings.TrimSuffix(address, "/"))
	}
	if len(*dst) > maxServices {
		return fmt.Errorf("has %d addresses; at most %d are allowed", len(*dst), maxServices)
	}
	return nil
}

// discoveryName matches a DNS label, which both etcd and Consul accept as a name.
var discoveryName = regexp.MustCompile(`^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$`)

func parseName(dst *string, v string) error {
	if !discoveryName.MatchString(v) {
		return fmt.Errorf(
			"%q must be 1 to 63 lower case letters, digits and hyphens, and neither begin nor end with a hyphen", v)
	}
	*dst = v
	return nil
}

// checkDiscovery finds settings that would be without effect.
func checkDiscovery(s *Server) []error {
	var problems []error
	d := &s.Discovery
	if d.Kind == "static" {
		if len(d.Address) > 0 {
			problems = append(problems,
				errors.New("discovery-address: requires --discovery etcd or consul; "+
					"with static discovery, list the nodes in --join"))
		}
		if d.Bootstrap {
			problems = append(problems, errors.New("bootstrap: requires --discovery etcd or consul; "+
				"with static discovery a node without --join creates a cluster automatically"))
		}
		return problems
	}
	if d.Kind == "consul" && len(d.Address) > 1 {
		problems = append(problems,
			fmt.Errorf("discovery-address: names %d Consul agents; name one, the agent of this machine",
				len(d.Address)))
	}
	if d.Bootstrap && len(s.Join) > 0 {
		problems = append(problems,
			errors.New("bootstrap and join: a node either creates a cluster or joins one; set only one"))
	}
	return problems
}
