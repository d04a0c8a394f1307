package model

import (
	"slices"
	"strings"
)

// Actions is a set of things that a principal may do.
type Actions uint32

// The actions. None includes another.
const (
	ActionRead      Actions = 1 << iota // read and list files, their versions, releases and rules
	ActionWrite                         // create and overwrite files
	ActionDelete                        // delete files, versions and releases
	ActionPublish                       // publish and activate releases
	ActionConfigure                     // change rules, locks and buckets
	ActionAdmin                         // manage credentials, read the audit log, bypass a governance retention
	ActionLink                          // make the calls of a link from another cluster
	ActionMetrics                       // read /metrics
	ActionMonitor                       // read the state of the cluster
	ActionManage                        // change the cluster, and reach all tenants
)

// Sets of actions.
const (
	// FileActions may be granted on any prefix.
	FileActions = ActionRead | ActionWrite | ActionDelete | ActionPublish | ActionConfigure
	// ClusterActions have an effect only for a principal that is bound to the cluster.
	ClusterActions = ActionMetrics | ActionMonitor | ActionManage
	AllActions     = FileActions | ActionAdmin | ActionLink | ClusterActions
)

// actionNames is in the order of the bits of Actions.
var actionNames = []string{
	"read", "write", "delete", "publish", "configure", "admin", "link", "metrics", "monitor", "manage",
}

// ParseActions returns the set of the named actions, or invalid_argument.
func ParseActions(names ...string) (set Actions, err error) {
	for _, name := range names {
		i := slices.Index(actionNames, name)
		if i < 0 {
			return 0,
				Errorf(CodeInvalidArgument, "read actions", "%.64q is not one of the actions %s", name, AllActions)
		}
		set |= 1 << i
	}
	return set, nil
}

// Names returns the names of the actions in a.
func (a Actions) Names() (names []string) {
	for i, name := range actionNames {
		if a&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	return names
}

// String returns the names, separated by commas.
func (a Actions) String() string { return strings.Join(a.Names(), ",") }

// Grant allows actions on a prefix. A prefix consists of whole path segments: "/a/" covers the paths below /a, and "/a"
// also the file /a. Neither covers /ab.
type Grant struct {
	Prefix  string
	Actions Actions
}

// MaxGrants limits the grants of a principal.
const MaxGrants = 64

// Covers reports whether g applies to a path. If the path ends with a slash, g then applies to all paths below it.
func (g Grant) Covers(path string) bool {
	rest, ok := strings.CutPrefix(path, g.Prefix)
	return ok && g.Prefix != "" && (rest == "" || rest[0] == '/' || strings.HasSuffix(g.Prefix, "/"))
}

// Actions returns what the role grants on all paths, to a principal of a tenant or of the cluster.
func (r Role) Actions(cluster bool) Actions {
	// own is granted to every principal with the role, and shared only to one that is bound to the cluster.
	var own, shared Actions
	switch r {
	case RoleReadOnly:
		own = ActionRead
		shared = ActionMetrics | ActionMonitor
	case RoleReadWrite:
		own = FileActions
		shared = ActionMetrics | ActionMonitor
	case RoleAdmin:
		own = FileActions | ActionAdmin
		shared = AllActions
	case RoleLink:
		own = ActionLink
	case RoleMetrics:
		shared = ActionMetrics
	}
	if cluster {
		return own | shared
	}
	return own
}

// Granted returns what the role and the grants of p allow on a path. Policies may allow more or less: package access
// decides requests.
func (p *Principal) Granted(path string) Actions {
	set := p.Role.Actions(p.Cluster())
	for _, g := range p.Grants {
		if g.Covers(path) {
			set |= g.Actions
		}
	}
	if !p.Cluster() {
		set &^= ClusterActions
	}
	return set
}
