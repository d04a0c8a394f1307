package admission

import "strings"

// Hosts lists the DNS names under which a node without tokens answers, in lower case: "name", "*.domain" for all its
// subdomains, or "*". Any other name could belong to a web site that has pointed it at the node (DNS rebinding).
type Hosts []string

// privateHosts cannot be registered in the public DNS.
var privateHosts = Hosts{"*.localhost", "*.internal", "*.cluster.local"}

// Trusts reports whether the value of a Host header is an IP address, a name without a dot (localhost, a container), a
// private name, or listed in h.
func (h Hosts) Trusts(host string) bool {
	if strings.HasPrefix(host, "[") { // IPv6
		return true
	}
	name, _, _ := strings.Cut(host, ":")
	dot := strings.LastIndexByte(name, '.')
	if dot < 0 || isNumber(name[dot+1:]) { // browsers never resolve a name that ends in a number
		return true
	}
	name = strings.ToLower(strings.TrimSuffix(name, "."))
	return name == "localhost" || privateHosts.lists(name) || h.lists(name)
}

func (h Hosts) lists(name string) bool {
	for _, entry := range h {
		if suffix, wild := strings.CutPrefix(entry, "*"); entry == name || (wild && strings.HasSuffix(name, suffix)) {
			return true
		}
	}
	return false
}

func isNumber(s string) bool {
	return s != "" && !strings.ContainsFunc(s, func(r rune) bool { return r < '0' || r > '9' })
}
