package drill

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"tiercel/httpapi/api"
	"tiercel/tools/procs"
)

func startDurability(t *testing.T, dir string, nodes int, argsOf func(int) []string) *healing {
	c := startCluster(t, procs.Options{
		Dir: dir, Nodes: nodes, Args: []string{noReadCache}, ArgsOf: argsOf,
	})
	return &healing{t: t, c: c, via: c.Nodes[0], sums: map[string][32]byte{}}
}

// storeRandom writes a file that readAll checks, and returns its receipt. It retries during an election.
func (h *healing) storeRandom(path string, size int) (receipt api.Receipt) {
	h.t.Helper()
	body := make([]byte, size)
	_, _ = rand.Read(body)
	require.NoError(h.t, h.c.Do(h.via, http.MethodPut, "/files"+path, nil, string(body), &receipt))
	h.sums[path], h.bytes = sha256.Sum256(body), h.bytes+size
	return receipt
}

// awaitSurvival waits until tier 1 survives what is wanted, tier 2 survives a host and as many racks, and no job runs.
func (h *healing) awaitSurvival(want api.Survival) {
	h.t.Helper()
	if !procs.Until(procs.Timeout, func() bool {
		var s api.ClusterStatus
		return h.quiet() && h.c.Get(h.via, "/cluster/status", &s) == nil && s.Survives != nil && *s.Survives == want &&
			s.SurvivesByTier["2"].Hosts > 0 && s.SurvivesByTier["2"].Racks == want.Racks
	}) {
		h.t.Fatalf("the cluster never survived %+v:\n%s%s%s", want, tiercel(h.t, h.via, "status"),
			tiercel(h.t, h.via, "workers"), tiercel(h.t, h.via, "jobs"))
	}
}

// whatIf runs 'tiercel inspect what-if' until it has the exit status, and returns the answer. A node that stalls, or
// has just been killed, changes the answer for some seconds.
func (h *healing) whatIf(status int, lose ...string) (answer api.WhatIf) {
	h.t.Helper()
	args := []string{"what-if", "--output", "json"}
	for _, name := range lose {
		args = append(args, "--lose", name)
	}
	agrees := procs.Until(procs.Timeout, func() bool {
		cmd := h.via.Command(args...)
		out, _ := cmd.Output()
		return json.Unmarshal(out, &answer) == nil && cmd.ProcessState.ExitCode() == status
	})
	require.True(h.t, agrees, "what-if %v did not exit with %d: %+v", lose, status, answer)
	return answer
}

func TestDurability_ThreeRacksWorkWithoutAnyOne(t *testing.T) {
	t.Run("rack by rack", func(t *testing.T) { loseEachRack(t, "aaabbbccc") })
	t.Run("interleaved", func(t *testing.T) { loseEachRack(t, "abcabcabc") })
}

// loseEachRack installs nine hosts in the racks that order names. The first files are written on six hosts.
func loseEachRack(t *testing.T, order string) {
	h := startDurability(t, t.TempDir(), 6, func(n int) []string { return []string{"--rack", order[n-1 : n]} })
	tiercel(t, h.via, "encoding", "set", "/models/coded", "--erasure", "4+2")
	write := func(name string) api.Receipt {
		h.storeRandom("/models/plain/"+name, mib)
		h.storeRandom("/sessions/"+name, 1000)
		return h.storeRandom("/models/coded/"+name, 8*mib+128) // with a short tail
	}
	h.until("a coded write", procs.Timeout, func() bool { return write("early").Encoding.ErasureWanted == "" })
	if order[:3] == "aaa" {
		require.Contains(t, h.whatIf(1, "rack:b").SamplePaths, "/models/coded/early", "it has three fragments there")
	}
	for range 3 {
		n, err := h.c.Add()
		require.NoError(t, err)
		require.NoError(t, n.WaitReady(procs.Timeout))
	}
	h.c.Nodes = h.c.All()
	write("late")

	for i, rack := range "abc" {
		h.awaitSurvival(api.Survival{Disks: 2, Hosts: 2, Racks: 1})
		h.whatIf(0, "rack:"+string(rack))
		down := slices.DeleteFunc(slices.Clone(h.c.Nodes), func(n *procs.Node) bool {
			return rune(order[n.Number()-1]) != rack
		})
		h.without(func(n *procs.Node) {
			h.via = n
			write("without-" + string(rack))
			h.readAll(n, nil)
			// The master misses a voter after 1.5 s, and a disk after 3 s. In between, the loss of a second rack is
			// already unsafe for the log, but makes no file unreadable yet.
			h.until("the rack that is down to count, too", procs.Timeout, func() bool {
				return h.whatIf(1, "rack:"+"bca"[i:i+1]).ByTier["1"].UnreadableFiles > 0
			})
		}, down...)
	}
	status, text := request(t, h.via, http.MethodGet, "/cluster/what-if?lose=rack:d", "")
	require.Equal(t, http.StatusBadRequest, status, "%s", text)
}

func TestDurability_TwoFragmentsPerHostSurviveAnyHostOrTwoDisks(t *testing.T) {
	dir := t.TempDir()
	var disks []string
	for i := range 9 {
		disks = append(disks, filepath.Join(dir, fmt.Sprint("disk-", i)))
		require.NoError(t, os.Mkdir(disks[i], 0o755))
	}
	args := []string{"--rack", "a"}
	h := startDurability(t, dir, 3, func(n int) []string {
		return append([]string{"--disk", disks[3*n-3], "--disk", disks[3*n-2], "--disk", disks[3*n-1]}, args...)
	})
	require.Contains(t, tiercel(t, h.via, "encoding", "set", "/models", "--erasure", "4+2", "--per-host", "2"),
		"less than tier 1's default")
	for _, h.via = range h.c.Nodes {
		h.storeRandom("/models/"+h.via.String(), 4*mib+128)
	}
	h.until("1.5 to 1.55 bytes on disk for each byte", procs.Timeout, func() bool {
		names, _ := filepath.Glob(filepath.Join(dir, "*", "volumes", "*", "*.vol"))
		overhead := 0.0
		for _, name := range names {
			if info, err := os.Stat(name); err == nil {
				overhead += float64(info.Size()) / float64(h.bytes)
			}
		}
		return overhead >= 1.5 && overhead <= 1.55
	})
	var receipt api.Receipt
	require.NoError(t, h.c.Soon(h.via, "/files/models/node-1?receipt", &receipt))
	require.Equal(t, 2, receipt.Encoding.PerHost)

	for _, host := range h.c.Nodes {
		h.awaitSurvival(api.Survival{Disks: 2, Hosts: 1})
		h.whatIf(0, fmt.Sprint("host:host-", host.Number()))
		h.without(func(n *procs.Node) {
			h.via = n
			stored := h.storeRandom("/models/without-"+host.String(), mib).Encoding
			require.Empty(t, stored.Erasure, "four fragments must not be acknowledged")
			require.Equal(t, "4+2", stored.ErasureWanted)
			h.readAll(n, nil)
		}, host)
	}
	h.awaitSurvival(api.Survival{Disks: 2, Hosts: 1})
	args = append(args, "--master-heartbeat-interval", "100ms") // each of the 36 starts waits for an election
	h.loseEachPair(dir, disks)
}

// loseEachPair reads all files without each pair of disks. Each attempt starts from the same copy of the cluster's
// directory, so that no repair after an earlier attempt can help.
func (h *healing) loseEachPair(dir string, disks []string) {
	h.c.Kill()
	saved := filepath.Join(h.t.TempDir(), "saved")
	require.NoError(h.t, os.Rename(dir, saved))
	for i, a := range disks {
		for _, b := range disks[:i] {
			h.t.Logf("without %s and %s", filepath.Base(a), filepath.Base(b))
			require.NoError(h.t, exec.Command("cp", "-a", saved, dir).Run())
			require.NoError(h.t, os.RemoveAll(a))
			require.NoError(h.t, os.RemoveAll(b))
			for _, n := range h.c.Nodes {
				require.NoError(h.t, n.Start())
			}
			require.NoError(h.t, h.c.WaitFormed(procs.Timeout))
			h.readAll(h.via, nil)
			h.c.Kill()
			require.NoError(h.t, os.RemoveAll(dir))
		}
	}
}
