package bootstrap

import (
	"slices"
	"strings"

	"tiercel/cluster/license"
	"tiercel/cluster/model"
	"tiercel/messages"
)

const op = "init"

// Addresses returns the --join addresses in the same order on every node. The first one is the bootstrap node.
func Addresses(join []string) []string { return slices.Compact(slices.Sorted(slices.Values(join))) }

// Decision is the outcome of Decide. Exactly one field is set.
type Decision struct {
	Cluster string // id of the cluster that exists already
	Node    string // id of the node that will bootstrap the cluster
}

// Decide judges the replies of the nodes at addresses, which come from Addresses. A nil reply is a node that has not
// answered. The bootstrap node must have replied before the others were queried; otherwise it could have created a
// cluster with them and lost its disk in between.
//
// own is the cluster of the node that asks, if it has one; that node need not be among the addresses.
//
// Errors: unavailable while a node does not answer, conflict if the nodes' clusters or settings differ, license_denied
// if the cluster would refuse one of them.
func Decide(own string, addresses []string, replies []*messages.AskFoundingReply) (Decision, error) {
	// An existing cluster is reported even if other nodes have not answered: nothing is created then.
	if cluster, err := existing(own, replies); cluster != "" || err != nil {
		return Decision{Cluster: cluster}, err
	}
	if len(addresses) == 0 {
		return Decision{}, model.Errorf(model.CodeConflict, op,
			"this node has no --join; give all nodes the same list, themselves included")
	}
	var silent []string
	for i, r := range replies {
		if r == nil {
			silent = append(silent, addresses[i])
		} else if err := checkSettings(addresses, addresses[i], r); err != nil {
			return Decision{}, err
		}
	}
	if len(silent) > 0 {
		return Decision{}, model.Errorf(model.CodeUnavailable, op, "no answer from %s. Every node of --join must "+
			"answer, because it may hold the cluster already; start it, or check its address and certificate",
			strings.Join(silent, ", "))
	}
	if err := checkLicense(replies); err != nil {
		return Decision{}, err
	}
	// The addresses are sorted, so concurrent inits at different nodes all choose this one.
	return Decision{Node: replies[0].GetNode()}, nil
}

// existing returns the one cluster that the nodes belong to, or "" if all wait.
func existing(own string, replies []*messages.AskFoundingReply) (string, error) {
	cluster := own
	holder := "this node"
	for _, r := range replies {
		if r.GetClusterId() != "" {
			if cluster != "" && r.ClusterId != cluster {
				return "", model.Errorf(model.CodeConflict, op,
					"%s belongs to cluster %s, but the node at %s to cluster %s, "+
						"and they share no files. A node that first starts without --join creates a new cluster. "+
						"Stop the node whose files you do not need and move its data directory away, or correct --join",
					holder, cluster, r.Address, r.ClusterId)
			}
			cluster = r.ClusterId
			holder = "the node at " + r.Address
		}
	}
	return cluster, nil
}

// checkSettings returns an error unless an init at this node would choose the same bootstrap node.
func checkSettings(addresses []string, askedAt string, r *messages.AskFoundingReply) error {
	if r.Address != askedAt { // a name may stand for several nodes
		return model.Errorf(model.CodeConflict, op,
			"the node at %s advertises itself as %s; write the same address in --join and in its --advertise. "+
				"If the name stands for several nodes, list each node instead, or start the first once without --join",
			askedAt, r.Address)
	}
	if !slices.Equal(Addresses(r.Join), addresses) {
		return model.Errorf(model.CodeConflict, op,
			"the node at %s has --join %q, and this node has %q; give all nodes the same list, themselves included",
			askedAt, strings.Join(r.Join, ","), strings.Join(addresses, ","))
	}
	return nil
}

// checkLicense returns an error unless the bootstrap node's licence admits all nodes.
func checkLicense(replies []*messages.AskFoundingReply) error {
	grant := license.Of(replies[0].GetLicense())
	refuse := func(denial *license.Denial, what string) error {
		if denial == nil {
			return nil
		}
		return model.Errorf(model.CodeLicenseDenied, op, "the licence level of the node at %s is %s, and its "+
			"licence does not allow %s; start all nodes with a --license that does (`%s` prints one for development)",
			replies[0].GetAddress(), grant.Level(), what, license.IssueCommand)
	}
	// DenyWorker judges one more worker, given the number that are present. So this asks about the last node.
	if err := refuse(grant.DenyWorker(len(replies)-1), "as many data workers as --join names "+
		"(standard has 2, professional 5, enterprise any number)"); err != nil {
		return err
	}
	var dcs []string
	for _, r := range replies {
		if err := refuse(grant.DenyDC(r.GetDc(), dcs), "more than one --dc (enterprise does)"); err != nil {
			return err
		}
		dcs = append(dcs, r.GetDc())
	}
	return nil
}
