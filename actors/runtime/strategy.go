package runtime

import (
	"maps"
	"slices"
	"strings"

	"github.com/asynkron/protoactor-go/cluster"
)

// byNode is the cluster.MemberStrategy of all kinds. An actor runs on the node that its identity names, because that
// node has its disk; protoactor's default would hash the identity. The member list's lock guards the map.
type byNode map[string]addressed

type addressed struct {
	member  *cluster.Member
	address string
}

func nodeOf(m *cluster.Member) string {
	_, node, _ := strings.Cut(m.Id, "/")
	return node
}

// AddMember implements cluster.MemberStrategy. Simulated members have no port.
func (s byNode) AddMember(m *cluster.Member) {
	s[nodeOf(m)] = addressed{m, strings.TrimSuffix(m.Address(), ":0")}
}

// RemoveMember implements cluster.MemberStrategy. A node that has moved is removed before it is added again.
func (s byNode) RemoveMember(m *cluster.Member) { delete(s, nodeOf(m)) }

// GetActivator implements cluster.MemberStrategy. It returns the address of a node, or "".
func (s byNode) GetActivator(node string) string { return s[node].address }

// GetPartition implements cluster.MemberStrategy.
func (s byNode) GetPartition(node string) string { return s[node].address }

// GetAllMembers implements cluster.MemberStrategy.
func (s byNode) GetAllMembers() (members cluster.Members) {
	for _, node := range slices.Sorted(maps.Keys(s)) {
		members = append(members, s[node].member)
	}
	return members
}
