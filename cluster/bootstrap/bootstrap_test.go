package bootstrap

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/messages"
)

type replies = []*messages.AskFoundingReply

func waiting(join ...string) (addresses []string, out replies) {
	for _, address := range Addresses(join) {
		out = append(out, &messages.AskFoundingReply{
			Node: "n-" + address, Address: address, Join: join, License: &messages.LicenseRow{Level: "professional"},
		})
	}
	return Addresses(join), out
}

func TestDecide_FoundsOnlyWhereNoClusterCanExist(t *testing.T) {
	creates, exists := Decision{Node: "n-a"}, Decision{Cluster: "c-1"}
	for name, c := range map[string]struct {
		change func(replies)
		want   Decision
		code   model.Code
	}{
		"all wait": {change: func(replies) {}, want: creates},
		"a list in another order": {change: func(r replies) {
			r[1].Join = []string{"b", "a", "c", "a"}
		}, want: creates},
		"the first has a cluster":     {change: func(r replies) { r[0].ClusterId = "c-1" }, want: exists},
		"a lost disk, one other runs": {change: func(r replies) { r[1], r[2].ClusterId = nil, "c-1" }, want: exists},
		"a lost disk, others down":    {change: func(r replies) { r[1], r[2] = nil, nil }, code: model.CodeUnavailable},
		"two lost disks, one is down": {change: func(r replies) { r[2] = nil }, code: model.CodeUnavailable},
		"the first node is down":      {change: func(r replies) { r[0] = nil }, code: model.CodeUnavailable},
		"another list": {change: func(r replies) {
			r[1].Join = []string{"b", "c"}
		}, code: model.CodeConflict},
		"two names of one node": {change: func(r replies) { r[0] = r[1] }, code: model.CodeConflict},
		"no licence":            {change: func(r replies) { r[0].License = nil }, code: model.CodeLicenseDenied},
		"a licence for two": {change: func(r replies) {
			r[0].License.Level = "standard"
		}, code: model.CodeLicenseDenied},
		"two datacenters": {change: func(r replies) {
			r[0].Dc, r[2].Dc = "x", "y"
		}, code: model.CodeLicenseDenied},
	} {
		t.Run(name, func(t *testing.T) {
			addresses, r := waiting("c", "a", "b")
			c.change(r)
			got, err := Decide("", addresses, r)
			assert.Equal(t, c.want, got)
			assert.Equal(t, c.code, model.CodeOf(err))
		})
	}
}

func TestDecide_TakesFromOneNodeToAsManyAsAreLicensed(t *testing.T) {
	all := []string{"a", "b", "c", "d", "e", "f"}
	for n, want := range []model.Code{0: model.CodeConflict, 6: model.CodeLicenseDenied} {
		addresses, r := waiting(all[:n]...)
		_, err := Decide("", addresses, r)
		assert.Equal(t, want, model.CodeOf(err), "%d nodes", n)
	}
}

func TestDecide_ReportsNodesOfDifferentClusters(t *testing.T) {
	addresses, r := waiting("a", "b", "c")
	r[0].ClusterId, r[1] = "c-1", nil
	got, err := Decide("c-1", addresses, r)
	assert.NoError(t, err)
	assert.Equal(t, Decision{Cluster: "c-1"}, got)

	_, err = Decide("c-2", addresses, r)
	assert.ErrorContains(t, err, "this node belongs to cluster c-2, but the node at a to cluster c-1")

	r[2].ClusterId = "c-3"
	_, err = Decide("", addresses, r)
	assert.Equal(t, model.CodeConflict, model.CodeOf(err), "two clusters")
}

func TestDecide_RefusesAnotherListOfTheSameLength(t *testing.T) {
	addresses, r := waiting("b", "c", "d")
	r[2].Join = []string{"a", "c", "d"} // an init at d would choose a
	_, err := Decide("", addresses, r)
	assert.Equal(t, model.CodeConflict, model.CodeOf(err))
}

func TestDecide_ExplainsHowToStartBehindASharedName(t *testing.T) {
	addresses, r := waiting("all.example:8892")
	r[0].Address = "10.0.0.1:8892"
	_, err := Decide("", addresses, r)
	assert.ErrorContains(t, err, "start the first once without --join")
}
