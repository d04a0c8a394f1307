package simtest

import (
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// drawsHardware reports whether a seed draws its disks. A third do. TIERCEL_HARDWARE=all or none overrides that.
func drawsHardware(seed uint64) bool {
	return rand.NewPCG(seed, 0x68617264).Uint64()%3 < map[string]uint64{"": 1, "all": 3}[os.Getenv("TIERCEL_HARDWARE")]
}

// withHardware lets a share of the seeds draw their disks.
func withHardware(p Params) Params {
	if p.Hardware = drawsHardware(p.Seed); p.Hardware {
		p.afterFaults = (*story).checkDiskStates
	}
	if p.Hardware && p.Seed%7 == 0 { // it takes almost as long as the run
		p.atEnd, p.UsualCheckpoints = (*story).checkSeedRests, true
	}
	return p
}

func playDisks(seed uint64) Outcome {
	p, run := cluster(seed), &diskSeed{}
	p.Nodes, p.Hardware, p.Disks, p.Heartbeat = max(3, min(p.Nodes, 6)), true, 1+int(seed%3+1)/2, diskHeartbeat
	p.Faults, p.FaultCount, p.Horizon = run.faults(), 4+int(seed%5), 14*time.Second
	p.KeptFiles, p.Operations, p.UsualCheckpoints = 30, 20, true
	p.afterFaults = func(s *story) {
		run.story = s
		run.endFaults()
		s.checkDiskStates()
	}
	p.atEnd = func(s *story) {
		s.checkDiskStates()
		s.checkSeedRests()
		run.checkUntouched()
	}
	return Run(p)
}

// TestDiskSeeds breaks single disks of running nodes. No operator helps, except by mounting disks. Every sixteenth seed
// is played twice.
func TestDiskSeeds(t *testing.T) {
	sum := playSeeds(t, func(t *testing.T, seed uint64) map[string]int {
		out := playDisks(seed)
		require.Empty(t, out.Violations, "fired: %v\nknobs: %v", out.Fired, out.Knobs)
		if seed%16 == 0 {
			require.Equal(t, out.Hash, playDisks(seed).Hash, "the same seed gave two traces")
		}
		return out.Fired
	})
	allFired(t, new(diskSeed).faults(), sum)
	for _, effect := range []string{
		"report checked", "rest checked", "disk added", "disk replaced", "old content mounted", "file tampered with",
		"data directory replaced", "mount points swapped", "kept file checked",
	} {
		assert.True(t, sum.seeds < 40 || sum.fired[effect] > 0, "never seen: %s", effect)
	}
}
