package simtest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/actors"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// requireReadable reads all files of tiers 1 and 2.
func (w *rackWorld) requireReadable() {
	w.t.Helper()
	all := w.takeCensus()
	for _, path := range all.paths() {
		if all[path][0].volume.Tier != uint32(model.TierRebuildable) {
			require.GreaterOrEqual(w.t, w.survives(share.readable, all[path]...)[0], 0, "%s: %v", path, all[path])
			w.insist(func(n *siteNode) error { return w.load(n, path) })
		}
	}
}

// encryptTier1 replaces the last of rackJobs. That sets the scheme again, which may need more hosts than there are.
func (w *rackWorld) encryptTier1() {
	w.insist(func(n *siteNode) error {
		_, err := n.edge.SetEncoding(n.ctx, &messages.SetEncoding{
			Tenant: clientTenant, Rule: &messages.EncodingRule{Prefix: rackDirs[0], Encrypt: true},
			OnlyEncryption: true,
		})
		return err
	})
	w.order(&messages.StartRewrite{})
}

// playSingleHost stores files on one host, loses a disk, and adds hosts. Jobs move the files at each stage.
func playSingleHost(t *testing.T, seed uint64) *rackWorld {
	random := rand.New(rand.NewPCG(seed, 0x73696e67))
	first, merges := inRacks("a", 3+random.IntN(5)), random.IntN(2) == 0
	w := newRackWorld(t, seed, func(opt *actors.Options) {
		if merges {
			opt.Settings.MergeBelowBytes = 8 << 10
		}
	}, first...)
	w.insist((*siteNode).activateKey)
	w.drawRule(1)
	w.drawRule(2)
	w.writeSome(10)
	w.checkAtRest()
	w.watch(lagAllowance)

	w.a.troubled = true
	jobs := append(slices.Clip(rackJobs[:len(rackJobs)-1]), rackEvent{"rewrite", (*rackWorld).encryptTier1})
	if random.IntN(3) > 0 {
		w.play(rackEvent{"failed disk", func(w *rackWorld) { w.onAnyMount((*disk).destroy) }})
		w.watch(w.a.duration(0, 3*time.Second))
		w.requireReadable()
	}
	w.play(jobs[random.IntN(len(jobs))])
	w.writeSome(5)
	if random.IntN(2) == 0 {
		w.checkAtRest()
	}
	for range 1 + random.IntN(3) {
		w.join(inRacks("aa"[random.IntN(2):], 1+random.IntN(3))...)
		w.writeSome(3)
		w.play(jobs[random.IntN(len(jobs))])
		w.watch(w.a.duration(time.Second, 4*time.Second))
	}
	w.checkAtRest()
	w.requireReadable()
	for _, row := range w.newest().catalog.Volumes() {
		if row.SharesHosts && row.LiveBytes > 0 {
			w.a.count(fmt.Sprint("sharing at the end, coded: ", row.Scheme().Coded()))
		}
	}
	return w
}

// TestSingleHostSeeds checks invariants 22 to 25 on one host with several disks, and while it grows.
func TestSingleHostSeeds(t *testing.T) {
	sum := playSeeds(t, func(t *testing.T, seed uint64) map[string]int { return playSingleHost(t, seed).a.fired })
	if sum.seeds < 100 {
		return // too few to meet everything for certain
	}
	for _, what := range []string{
		"failed disk", "file moved", "sharing at the end, coded: true", "sharing at the end, coded: false",
	} {
		assert.NotZero(t, sum.fired[what], "never seen: %s", what)
	}
}

func TestSingleHost_CopiesAndFragmentsSpreadAsHostsJoin(t *testing.T) {
	for name, scheme := range map[string]model.Scheme{"replicas": model.Replicated, "2+2": model.SchemeOf(2, 2)} {
		t.Run(name, func(t *testing.T) {
			w := newRackWorld(t, 9401, nil, inRacks("a", 4)...)
			w.setRule("/models/", scheme, false)
			w.checkAtRest()
			w.storeAll("/models/", 4, wholePartsBytes)
			w.requireSurvival(losses{2, 0, 0, 0})

			w.join(inRacks("a", 2)...)
			w.checkAtRest()
			w.requireSurvival(losses{2, 1, 0, 0})
			before := w.takeCensus()
			w.thinOut()
			w.eventually(time.Minute, func() string {
				all := w.takeCensus()
				for _, path := range all.paths() {
					if all[path][0].volume.Id == before[path][0].volume.Id {
						return path + " was not compacted"
					}
				}
				return ""
			})
			w.requireSurvival(losses{2, 1, 0, 0})

			w.join(inRacks("aa", 1)...)
			w.checkAtRest()
			all := w.requireSurvival(losses{2, 2, 0, 0})
			for _, path := range all.paths() {
				assert.False(t, all[path][0].volume.SharesHosts, path)
			}
		})
	}
}

func TestSingleHost_AnUpgradedClusterTakesMoreSpaceOnlyWithConsent(t *testing.T) {
	w := newRackWorld(t, 9402, func(opt *actors.Options) { opt.Settings.AcrossDisks = false }, inRacks("a", 4)...)
	w.storeAll("/models/", 4, 1000)
	w.watch(15 * time.Second)
	w.requireSurvival(losses{})

	consent := proto.CloneOf(w.newest().catalog.Cluster().Settings)
	consent.AcrossDisks = true
	w.order(&messages.ChangeSettings{Settings: consent})
	w.checkAtRest()
	w.requireSurvival(losses{2, 0, 0, 0})
}

func TestSingleHost_OnlyAnOperatorLowersTier1ToOneCopy(t *testing.T) {
	w := newRackWorld(t, 9403, nil, inRacks("a", 2)...)
	w.storeAll("/models/", 2, 1000)
	w.requireSurvival(losses{1, 0, 0, 0})
	w.a.troubled = true
	lost := w.workingDisks()[0]
	id := lost.id()
	lost.destroy()
	w.watch(time.Minute)
	w.requireReadable()
	err := w.concurrently(1, func(n *siteNode, _ int) error { return w.store(n, "/models/", 1000) })[0]
	require.Equal(t, model.CodeInsufficientReplicas, model.CodeOf(err), "%v", err)
	assert.ErrorContains(t, err, "needs 2 separate disks")

	w.order(&messages.RemoveNode{Node: messages.NodeOf(id), Disk: id, Forced: true})
	w.insist(func(n *siteNode) error { return w.store(n, "/models/", 1000) })
}

// With one copy in tier 1, the archive still has two. That includes what was archived before the setting was on.
func TestSingleHost_TheArchiveIsOnTwoDisksWhenTier1HasOneCopy(t *testing.T) {
	w := newRackWorld(t, 9404, func(opt *actors.Options) { opt.Settings.AcrossDisks = false }, inRacks("a", 3)...)
	row := proto.CloneOf(w.newest().catalog.Cluster().Tiers[0])
	row.Copies = 1
	w.order(&messages.ChangeTier{Tier: row})
	w.storeAll("/models/", 2, 1000)
	w.watch(10 * time.Second)

	consent := proto.CloneOf(w.newest().catalog.Cluster().Settings)
	consent.AcrossDisks = true
	w.order(&messages.ChangeSettings{Settings: consent})
	w.storeAll("/models/", 2, 1000)
	w.eventually(time.Minute, func() string {
		if r := w.order(&messages.DescribeArchive{}).(*messages.DescribeArchiveReply); r.Copies != 2 {
			return fmt.Sprint("the archive has other than two copies: ", r)
		}
		return ""
	})
	w.watch(15 * time.Second)
	c, newest := w.newest().catalog, ""
	for _, named := range allExtents(c) {
		if v, _ := c.Volume(named.Extent.Volume); named.Tenant == clientTenant {
			assert.Len(t, v.Members, 1, "%s", named.Path)
		} else if strings.HasPrefix(named.Path, "/checkpoint/") {
			newest = max(newest, named.Path)
		}
	}
	file, _ := c.Stat(model.SystemTenant, newest)
	v, _ := c.Volume(file.Extents[0].Volume)
	assert.Len(t, v.Members, 2, "the newest checkpoint: %v", v)
}
