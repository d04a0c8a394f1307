package drill

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// isolate runs the test again on a network that has only loopback, and reports whether this is that second run.
func isolate(t *testing.T) (inside bool) {
	const variable = "DRILL_ISOLATED_PROGRAM"
	if program := os.Getenv(variable); program != "" {
		buildOnce.Do(func() { binary = program })
		t.Cleanup(func() { binary = "" }) // the first run removes it
		configureNetwork(t, "link set lo up", "link add eth0 up type veth peer switch", "link set switch up")
		return true
	}
	cmd := exec.Command("unshare", "-rn", os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), variable+"="+build(t))
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "the drill needs Linux, and root or user namespaces\n%s", out)
	return false
}

func configureNetwork(t *testing.T, commands ...string) {
	for _, command := range commands {
		out, err := exec.Command("ip", strings.Fields(command)...).CombinedOutput()
		require.NoError(t, err, "ip %s: %s", command, out)
	}
}

func (n *managedNode) awaitLog(text string) {
	n.t.Helper()
	n.await(text, func() bool { return strings.Contains(n.log.String(), text) })
}

func TestAddress_ALoneNodeStartsWithoutANetworkAndAMemberWaitsForIt(t *testing.T) {
	if !isolate(t) {
		return
	}
	configureNetwork(t, "link add docker0 up type bridge", "addr add 172.17.0.1/16 dev docker0",
		"addr add 169.254.3.4/16 dev eth0")
	first, second := newManagedNode(t), newManagedNode(t)
	first.http, first.rpc, second.http, second.rpc = "0.0.0.0:1880", "0.0.0.0:1892", "0.0.0.0:2880", "0.0.0.0:2892"
	first.start("--secure", "--license", enterprise(t)).ready().put("/models/offline")
	first.awaitLog("only this machine can reach the node")

	configureNetwork(t, "addr add 10.0.0.1/24 dev eth0") // without a default route
	first.await("the join command has the address", func() bool {
		command, _ := os.ReadFile(first.path("tls/join-command"))
		return strings.Contains(string(command), "--join 10.0.0.1:1892")
	})
	second.start(first.invite()...).ready()
	require.Contains(t, second.out.String(), "rpc=10.0.0.1:2892")
	first.await("the first node has saved its peer", func() bool {
		identity, _ := os.ReadFile(first.path("node.yaml"))
		return strings.Contains(string(identity), "10.0.0.1:2892")
	})

	// After a power cut, another network comes up first.
	first.kill()
	second.kill()
	configureNetwork(t, "addr del 10.0.0.1/24 dev eth0", "addr add 192.168.1.7/24 dev eth0",
		"route add default via 192.168.1.1")
	for _, n := range []*managedNode{first, second} {
		n.restart().awaitLog("the previous address 10.0.0.1 is missing, and no peer responds to 192.168.1.7")
	}
	advice, _ := first.try("doctor", "--data-dir", first.dir) // it fails, because there is something to do
	require.Contains(t, advice, "is waiting for the network: the previous address 10.0.0.1 is missing")
	require.NotContains(t, advice, "tiercel takeover")
	refusal, err := first.try("takeover", "--data-dir", first.dir, "--yes")
	require.Error(t, err)
	require.Contains(t, refusal, "is in use by process")
	refusal, err = first.try("server", "--secure", "--data-dir", first.dir)
	require.Error(t, err)
	require.Contains(t, refusal, "is in use by process")

	configureNetwork(t, "addr add 10.0.0.1/24 dev eth0")
	require.Contains(t, first.ready().out.String(), "rpc=10.0.0.1:1892")
	second.ready().put("/models/after")
}

func TestAddress_ALoneNodeLeavesAVPNForTheDefaultRoute(t *testing.T) {
	if !isolate(t) {
		return
	}
	configureNetwork(t, "link add vpn0 up type bridge", "addr add 100.64.0.4/32 dev vpn0")
	n := newManagedNode(t)
	n.http, n.rpc = "0.0.0.0:1880", "0.0.0.0:1892"
	require.Contains(t, n.start("--secure").ready().out.String(), "rpc=100.64.0.4:1892")
	configureNetwork(t, "addr add 10.0.0.1/24 dev eth0", "route add default via 10.0.0.254")
	n.await("it is ready on the new address", func() bool { return strings.Contains(n.out.String(), "rpc=10.0.0.1:") })
}

func TestAddress_ANodeWaitsForTheAddressesOfItsSettingsAndTellsSystemd(t *testing.T) {
	if !isolate(t) {
		return
	}
	notified := listenAsSystemd(t)
	start := func(flags ...string) *exec.Cmd {
		cmd := exec.Command(build(t), append([]string{"server", "--secure", "--data-dir", t.TempDir()}, flags...)...)
		cmd.Stderr = t.Output()
		require.NoError(t, cmd.Start())
		t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() }) // it may have exited
		return cmd
	}
	stop := func(cmd *exec.Cmd) {
		require.NoError(t, cmd.Process.Signal(os.Interrupt))
		require.NoError(t, cmd.Wait())
	}
	node := start("--http", "late.invalid:8880")
	notified("READY=1\nSTATUS=waiting for the network: --http late.invalid:8880: late.invalid does not resolve")
	stop(node)

	node = start("--rpc", "10.0.0.1:8892", "--advertise", "10.0.0.9:8892")
	notified("STATUS=waiting for the network: --rpc 10.0.0.1:8892: this machine does not have the address")
	configureNetwork(t, "addr add 10.0.0.1/24 dev eth0")
	notified("STATUS=serving; --advertise 10.0.0.9:8892: this machine does not have the address")
	stop(node)
}
