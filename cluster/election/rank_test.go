package election

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/messages"
)

func TestRank_OrdersByHealthThenDiskThenFreeClassThenName(t *testing.T) {
	good := Candidate{
		State: messages.WorkerState_HEALTHY, Licensed: true, Voter: true, DiskType: "ssd", Free: 50, Total: 100,
	}
	with := func(node string, change func(*Candidate)) Candidate {
		c := good
		c.Node = node
		change(&c)
		return c
	}
	ranked := Rank([]Candidate{
		with("left", func(c *Candidate) { c.State = messages.WorkerState_LEFT }),
		with("no vote", func(c *Candidate) { c.Voter = false }),
		with("no licence", func(c *Candidate) { c.Licensed = false; c.DiskType = "nvme" }),
		with("degraded nvme", func(c *Candidate) { c.State = messages.WorkerState_DEGRADED; c.DiskType = "nvme" }),
		with("hdd", func(c *Candidate) { c.DiskType = "hdd"; c.Free = 99 }),
		with("full ssd", func(c *Candidate) { c.Free = 4 }),
		with("b ssd, a little fuller", func(c *Candidate) { c.Free = 30 }),
		with("a ssd", func(c *Candidate) {}),
		with("nvme", func(c *Candidate) { c.DiskType = "nvme" }),
		with("slow nvme", func(c *Candidate) { c.DiskType, c.SlowDisk = "nvme", true }),
	})
	var order []string
	for i, c := range ranked {
		order = append(order, c.Node)
		assert.EqualValues(t, i, c.Rank)
		assert.Equal(t, i >= 7, c.Refusal != "", c.Node)
	}
	assert.Equal(t, []string{
		"nvme", "a ssd", "b ssd, a little fuller", "full ssd", "hdd", "slow nvme", "degraded nvme", "no licence",
		"no vote", "left",
	}, order)
}

func TestCampaignDelay_GivesTheBetterCandidateAHeadStart(t *testing.T) {
	assert.Equal(t, 75*time.Millisecond, CampaignDelay(0, 50*time.Millisecond), "when all others have had a tick")
	assert.Equal(t, 275*time.Millisecond, CampaignDelay(2, 50*time.Millisecond))
	assert.Equal(t, CampaignDelay(16, time.Second), CampaignDelay(1000, time.Second), "bounded")
}

func TestHandsOver_ToOneThatIsBetterByClassUnlessAnOperatorPromotedTheMaster(t *testing.T) {
	hdd := Candidate{
		Node: "hdd", State: messages.WorkerState_HEALTHY, Licensed: true, Voter: true, DiskType: "hdd",
		Free: 50, Total: 100,
	}
	ssd, other := hdd, hdd
	ssd.Node, ssd.DiskType, other.Node = "ssd", "ssd", "a"
	with := func(c Candidate, change func(*Candidate)) Candidate { change(&c); return c }
	for _, c := range []struct {
		what       string
		self, best Candidate
		promoted   bool
		want       bool
	}{
		{"better by disk", hdd, ssd, false, true},
		{"better by name only", hdd, other, false, false},
		{"itself", hdd, hdd, false, false},
		{"worse", ssd, hdd, false, false},
		{"better, but it does not vote", hdd, with(ssd, func(c *Candidate) { c.Voter = false }), false, false},
		{"promoted", hdd, ssd, true, false},
		{"promoted, and degraded since", with(hdd, func(c *Candidate) { c.State = messages.WorkerState_DEGRADED }),
			ssd, true, true},
		{"promoted, with next to no room for its log", with(hdd, func(c *Candidate) { c.Free = 4 }), ssd, true, true},
		{"promoted, and its disk is slow now", with(hdd, func(c *Candidate) { c.SlowDisk = true }), ssd, true, true},
		{"better by disk type, but slow", hdd, with(ssd, func(c *Candidate) { c.SlowDisk = true }), false, false},
		{"promoted, not much room", with(hdd, func(c *Candidate) { c.Free = 6 }), ssd, true, false},
	} {
		assert.Equal(t, c.want, ShouldHandOver(c.self, c.best, c.promoted), c.what)
	}
}

func TestSuccessor_AMasterInMaintenanceTriesTheBetterCandidatesInTurn(t *testing.T) {
	voter := func(node, disk string, maintenance bool) Candidate {
		return Candidate{
			Node: node, State: messages.WorkerState_HEALTHY, Licensed: true, Voter: true, DiskType: disk,
			Maintenance: maintenance,
		}
	}
	others := []Candidate{voter("a", "nvme", true), voter("b", "ssd", false), voter("c", "nvme", false)}
	for _, c := range []struct {
		self  Candidate
		tried []string
		want  string
	}{
		{voter("m", "nvme", false), nil, ""},
		{voter("m", "hdd", false), []string{"c"}, "c"},
		{voter("m", "hdd", true), nil, "c"},
		{voter("m", "hdd", true), []string{"c"}, "b"},
		{voter("m", "hdd", true), []string{"c", "b"}, "c"},
		{voter("m", "hdd", true), []string{"b", "c"}, "b"},
	} {
		got, found := Successor(c.self, others, false, c.tried)
		assert.Equal(t, c.want, got.Node, "%+v", c)
		assert.Equal(t, c.want != "", found, "%+v", c)
	}
}
