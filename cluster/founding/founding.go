package founding

import (
	"slices"
	"strings"

	"tiercel/cluster/license"
	"tiercel/cluster/model"
	"tiercel/messages"
)

const op = "init"

// Addresses returns a list of --join in an order that is the same on every node. The first is the founder's.
func Addresses(join []string) []string { return slices.Compact(slices.Sorted(slices.Values(join))) }

// Decision is the outcome of Decide. Exactly one field is set.
type Decision struct {
	Cluster string // id of the cluster that exists already
	Founder string // id of the node that shall found it
}

// Decide judges the replies of the nodes at addresses, which come from Addresses. A nil reply is a node that has not
// answered. The founder must have answered before the others were asked; otherwise it could have founded a cluster
// with them and lost its disk in between.
//
// Errors: unavailable while a node does not answer, conflict if the nodes' settings differ, license_denied if the
// cluster would refuse one of them.
func Decide(addresses []string, replies []*messages.AskFoundingReply) (Decision, error) {
	for _, r := range replies {
		if r.GetClusterId() != "" {
			return Decision{Cluster: r.ClusterId}, nil
		}
	}
	if len(addresses) < 2 {
		return Decision{}, model.Errorf(model.CodeConflict, op, "--join must name at least two nodes, and the "+
			"same ones on each of them; a single node founds its cluster when it first starts without --join")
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
	return Decision{Founder: replies[0].GetNode()}, nil
}

// checkSettings returns an error unless an init at this node would choose the same founder.
func checkSettings(addresses []string, askedAt string, r *messages.AskFoundingReply) error {
	if r.Address != askedAt { // a name may stand for several nodes
		return model.Errorf(model.CodeConflict, op,
			"the node at %s advertises itself as %s; write the same address in --join and in its --advertise",
			askedAt, r.Address)
	}
	if !slices.Equal(Addresses(r.Join), addresses) {
		return model.Errorf(model.CodeConflict, op,
			"the node at %s has --join %q, and this node has %q; give all nodes the same list, themselves included",
			askedAt, strings.Join(r.Join, ","), strings.Join(addresses, ","))
	}
	return nil
}

// checkLicense returns an error unless the founder's licence admits all nodes.
func checkLicense(replies []*messages.AskFoundingReply) error {
	grant := license.Of(replies[0].GetLicense())
	refuse := func(denial *license.Denial, what string) error {
		if denial == nil {
			return nil
		}
		return model.Errorf(model.CodeLicenseDenied, op, "the licence level of the node at %s is %s, and its "+
			"licence does not allow %s; start all nodes with a --license that does",
			replies[0].GetAddress(), grant.Level(), what)
	}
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
