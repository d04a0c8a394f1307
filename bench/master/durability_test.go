package master

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"tiercel/cluster/durability"
	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	"tiercel/cluster/whatif"
	"tiercel/messages"
)

// racked returns equal disks in three racks. Each host has four, or two in the smallest cluster.
func racked(n int) (disks []placement.Disk) {
	for i := range n {
		host := i / min(4, n/6)
		disks = append(disks, placement.Disk{
			ID: fmt.Sprintf("n-%016x.%08x", host, i), Host: fmt.Sprint("h", host), Rack: fmt.Sprint("r", host%3),
			Joined: uint64(host), State: messages.WorkerState_HEALTHY, Reached: true, Known: true,
			Total: 1 << 40, Free: 1 << 40, Writable: 1 << 40,
		})
	}
	return disks
}

// place returns the members of volumes that are opened under a random I/O load.
func place(disks []placement.Disk, scheme model.Scheme, volumes int) (sets [][]string) {
	random := rand.New(rand.NewPCG(1, 0))
	req := placement.Request{
		Tier: model.TierCritical, Copies: max(3, scheme.Fragments()),
		Goal: placement.GoalFor(scheme, durability.Host, disks),
	}
	for range volumes {
		for i := range disks {
			disks[i].IOLoad = random.Float64()
		}
		ranking := placement.RankingOf(placement.Rank(disks, nil, placement.DefaultWeights())[:1])
		members, _ := placement.Pick(req, disks, ranking)
		sets = append(sets, slices.Sorted(slices.Values(members)))
	}
	return sets
}

// BenchmarkCopysets reports the share of all triples of disks whose loss destroys a volume, and with how many others a
// disk shares volumes, which are the sources of its repair. Each disk has 300 members.
func BenchmarkCopysets(b *testing.B) {
	for _, scheme := range []model.Scheme{model.Replicated, model.SchemeOf(4, 2)} {
		for _, n := range []int{12, 48, 240} {
			for _, groups := range []bool{false, true} {
				name := fmt.Sprintf("%s/disks=%d/groups=%v", cmp.Or(scheme.String(), "3x"), n, groups)
				b.Run(name, func(b *testing.B) {
					disks := racked(n)
					if groups {
						placement.AssignGroups(n, func(i int) *placement.Disk { return &disks[i] })
					}
					pairs, triples := combinations(place(disks, scheme, 300*n/max(3, scheme.Fragments())))
					b.ReportMetric(100*float64(triples)/float64(n*(n-1)*(n-2)/6), "%fatal")
					b.ReportMetric(2*float64(pairs)/float64(n), "sources")
				})
			}
		}
	}
}

// combinations counts the distinct pairs and triples within sorted sets.
func combinations(sets [][]string) (int, int) {
	pairs, triples := map[[2]string]bool{}, map[[3]string]bool{}
	for _, s := range sets {
		for i := range s {
			for j := range i {
				pairs[[2]string{s[i], s[j]}] = true
				for k := range j {
					triples[[3]string{s[i], s[j], s[k]}] = true
				}
			}
		}
	}
	return len(pairs), len(triples)
}

// BenchmarkWhatIf answers the loss of one of three racks with a million volumes, half of them coded, on 240 disks.
func BenchmarkWhatIf(b *testing.B) {
	disks, loss := racked(240), whatif.Loss{}
	in := whatif.Input{
		Cluster: &messages.ClusterRow{ReplicationFactor: 2}, Workers: map[string]*messages.WorkerRow{},
		Responds: func(string) bool { return true },
	}
	for _, d := range disks {
		node := messages.NodeOf(d.ID)
		w := cmp.Or(in.Workers[node], &messages.WorkerRow{Host: d.Host, Rack: d.Rack, MetadataOnly: true})
		in.Workers[node], w.Disks = w, append(w.Disks, &messages.DiskRow{Id: d.ID})
		if d.Rack == "r0" {
			loss.Nodes = append(loss.Nodes, node)
		}
	}
	rows := make(map[uint64]*messages.VolumeRow)
	for _, scheme := range []model.Scheme{model.Replicated, model.SchemeOf(4, 2)} {
		for _, set := range slices.Repeat(place(disks, scheme, 1000), 500) {
			row := &messages.VolumeRow{
				Id: uint64(len(rows)), Tier: 1, State: messages.VolumeState_SEALED, Erasure: uint32(scheme),
				LiveBytes: 1, SealedEnd: 1,
			}
			for i, disk := range set {
				row.Members = append(row.Members, &messages.VolumeMember{
					Disk: strings.Clone(disk), Verified: true, Fragment: uint32(i % scheme.Fragments()),
				})
			}
			rows[row.Id] = row
		}
	}
	for b.Loop() {
		if r := whatif.Without(in, loss).Answer(rows); r.Total.RepairBytes != 1_500_000 {
			b.Fatal(r)
		}
	}
}
