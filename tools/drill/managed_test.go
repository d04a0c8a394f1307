package drill

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/node/localnode"
)

const managedCA = "tls/ca.crt"

func TestManaged_AnyMemberAdmitsTheHolderOfAValidToken(t *testing.T) {
	nodes := managedCluster(t, 3)
	first, second, third, late := nodes[0], nodes[1], nodes[2], newManagedNode(t)
	token := second.flags[3]
	assert.Contains(t, string(first.file("tls/join-command")), token)
	assert.Regexp(t, `first .* done +join n-`, second.must("audit"))
	second.must("access", "join-token", "revoke", "first")
	late.start(second.flags...).exits("was revoked")
	first.await("no file has the token", func() bool {
		_, err := os.Stat(first.path("tls/join-command"))
		return err != nil && !strings.Contains(string(first.file("tls/node.json")), token)
	})
	assert.NotContains(t, first.log.String()+second.log.String()+late.log.String()+second.must("audit"), token)
	second.restart().ready()

	short := second.invite("--expires", "1s")
	second.await("the expiry", func() bool {
		return strings.Contains(second.must("access", "join-token", "list"), "expired")
	})
	late.start(short...).exits("has expired")
	late.start(append(managedCluster(t, 1)[0].invite(), "--join", first.rpc)...).exits("the token was not sent")

	valid, rejoin := third.invite(), third.invite("--rejoin")
	first.kill()
	late.start(append(valid, "--join", first.rpc+","+third.rpc)...).ready().hasFile()

	impostor := newManagedNode(t)
	late.kill()
	require.NoError(t, os.CopyFS(impostor.dir, os.DirFS(late.dir)))
	require.NoError(t, os.RemoveAll(impostor.path("tls")))
	impostor.start(valid...).exits("is a member already")
	late.restart().ready()
	impostor.start(rejoin...).exits("is running")
	late.kill()
	second.soon("workers", "remove", late.host, "--force")
	impostor.restart().exits("permanently removed")
}

func TestManaged_AStartThatIsKilledAtAnyStepCanBeRepeated(t *testing.T) {
	killAt := func(n *managedNode, file string) {
		require.Eventually(t, func() bool {
			_, err := os.Stat(n.path(file))
			return err == nil
		}, 2*time.Minute, 200*time.Microsecond)
		n.restart().ready()
	}
	for _, file := range []string{"VERSION", "node.yaml", "SECURE", "sealing.keys", "tls/node.json", managedCA} {
		t.Run(file, func(t *testing.T) {
			first, second := newManagedNode(t), newManagedNode(t)
			killAt(first.start("--secure", "--license", enterprise(t)), file)
			killAt(second.start(joinFlags(string(first.file("tls/join-command")))...), file)
			assert.Equal(t, 3, strings.Count(second.must("access", "ca", "show"), "ca-1"), "one CA and two nodes")
		})
	}
}

func TestManaged_NodesRenewWhileRunningAfterAnOutageAndAtANewAddress(t *testing.T) {
	ring := filepath.Join(t.TempDir(), "keyring.yaml")
	newManagedNode(t).must("keyring", "create", ring)
	for name, flags := range map[string][]string{"sealing key": nil, "keyring": {"--keyring", ring}} {
		t.Run(name, func(t *testing.T) {
			nodes := managedCluster(t, 3, append(flags, "--tls-lifetime", "15s")...)
			moved, ca := nodes[2], nodes[0].file(managedCA)
			end := moved.certificate(ca).NotAfter.Add(2 * time.Second)
			moved.await("the first certificates expire", func() bool { return time.Now().After(end) })
			for _, n := range nodes {
				n.certificate(ca)
				assert.NotContains(t, n.log.String(), "no longer trusted")
				n.kill()
			}
			end = time.Now().Add(16 * time.Second)
			moved.await("all certificates expire", func() bool { return time.Now().After(end) })
			for _, n := range nodes {
				n.start(flags...)
			}
			moved.ready().hasFile()

			other := strings.NewReplacer("127.0.0.1", "127.0.0.2")
			moved.http, moved.rpc = other.Replace(moved.http), other.Replace(moved.rpc)
			moved.start(append(flags, "--tls-names", "store.example")...).ready().hasFile()
			assert.NoError(t, moved.certificate(ca).VerifyHostname("store.example"))
		})
	}
}

func TestManaged_TheAuthorityIsRotatedAndWithdrawnOnline(t *testing.T) {
	nodes := managedCluster(t, 3)
	first, absent, oldCA := nodes[0], nodes[2], nodes[0].file(managedCA)
	absent.kill()
	first.must("access", "ca", "rotate")
	out, err := first.try("access", "ca", "withdraw")
	require.Error(t, err)
	assert.Contains(t, out, "no certificate of ca-2")
	absent.restart().ready()
	assert.Contains(t, first.must("access", "ca", "withdraw"), "withdrew 1 CA")
	first.await("old connections end", func() bool {
		return strings.Contains(first.log.String()+nodes[1].log.String(), "no longer trusted")
	})
	first.put("/models/after")
	newCA := first.soon("access", "ca", "show", "--pem")
	assert.NotContains(t, newCA, string(oldCA))
	for _, n := range nodes {
		assert.Equal(t, n.certificate(oldCA), n.certificate([]byte(newCA)), "clients may have either")
	}
	newManagedNode(t).start(absent.flags...).exits("the token was not sent")
	assert.NotContains(t, first.must("access", "join-token", "list"), "first")

	absent.kill()
	first.put("/models/without")
	first.must("access", "ca", "rotate", "--withdraw", "--force")
	for _, n := range nodes[:2] {
		n.await("the withdrawal", func() bool { return !strings.Contains(string(n.file(managedCA)), newCA) })
	}
	absent.restart().await("the advice", func() bool { return strings.Contains(absent.log.String(), "--rejoin") })
	assert.Empty(t, absent.out.String())
	first.put("/models/later")
	absent.start(first.invite("--rejoin")...).ready().hasFile()
	absent.restart().ready()
}

func TestManaged_TheStatusWarnsUntilTheKeysOfARemovedNodeAreReplaced(t *testing.T) {
	nodes := managedCluster(t, 3)
	first, removed := nodes[0], nodes[2]
	warns := func() bool {
		out, _ := first.try("status", "-o", "json")
		return strings.Contains(out, "ca_exposed")
	}
	removed.kill()
	assert.False(t, warns())
	first.soon("workers", "remove", removed.host, "--force")
	first.soon("access", "ca", "rotate")
	assert.NotEqual(t, removed.file("sealing.keys"), first.file("sealing.keys"))
	first.restart().ready().await("the warning, because the old CA is still trusted", warns)
	first.soon("access", "ca", "withdraw")
	first.await("the end of the warning", func() bool { return !warns() })
}

func TestManaged_ASingleNodeSwitchesAndStaysSecure(t *testing.T) {
	n := newManagedNode(t).start().ready()
	n.put("/models/kept")
	n.start("--secure").ready().hasFile()
	ca := n.file(managedCA)
	n.start("--insecure").exits("never serves without TLS")
	n.offline("fsck")
	require.NoError(t, os.WriteFile(n.path("tls/node.json"), []byte("{}"), 0o600))
	out, err := n.try("fsck", "--data-dir", n.dir)
	require.Error(t, err)
	assert.Contains(t, out, "tls/node.json is damaged")
	n.start().exits("tls/node.json is damaged")
	require.NoError(t, os.RemoveAll(n.path("tls")))
	n.start().ready().hasFile()
	client := http.Client{Transport: &http.Transport{TLSClientConfig: n.trusting(ca)}}
	resp, err := client.Get("https://" + n.http + "/api/v1/storage/files/models/kept")
	require.NoError(t, err)
	defer resp.Body.Close()
	assert.Equal(t, http.StatusUnauthorized, resp.StatusCode)
}

func TestManaged_ALargerClusterSwitchesOnlyDuringAnOutage(t *testing.T) {
	first := newManagedNode(t).start("--license", enterprise(t)).ready()
	second := newManagedNode(t).start("--join", first.rpc).ready()
	first.put("/models/kept")
	first.await("it knows its peer", func() bool {
		return strings.Contains(string(first.file("node.yaml")), second.rpc)
	})
	first.start("--secure").exits("only a single node can switch")
	backup := filepath.Join(t.TempDir(), "backup")
	first.start().ready().soon("backup", backup)
	second.offline("recover", "--worker", "--discard-log", "--yes")
	first.offline("recover", "--catalog", backup, "--discard-log", "--yes")
	second.start(first.start("--secure").ready().invite("--rejoin")...).ready().hasFile()
}

func TestManaged_RecoverAndTakeoverKeepTheAuthority(t *testing.T) {
	nodes := managedCluster(t, 2)
	first, second, ca := nodes[0], nodes[1], nodes[0].file(managedCA)
	first.kill()
	second.offline("takeover", "--yes")
	second.restart().ready().hasFile()
	first.restart().await("the old master exits", func() bool { return !first.comesUp() })
	assert.Contains(t, first.log.String(), "taken over without")
	first.start(second.invite()...).ready().hasFile()

	second.awaitJournal()
	first.offline("recover", "--worker", "--discard-log", "--yes")
	second.offline("recover", "--discard-log", "--yes")
	second.start().ready().certificate(ca)
	first.restart().ready().hasFile()
}

func TestManaged_ABackupRevivesNoAuthorityAndNoRemovedNode(t *testing.T) {
	for _, with := range []string{"keyring", "sealing.keys", "nothing", "recover"} {
		t.Run(with, func(t *testing.T) {
			restored, backup := newManagedNode(t), filepath.Join(t.TempDir(), "backup")
			var flags []string
			if with == "keyring" {
				flags = []string{"--keyring", backup + ".keyring"}
				restored.must("keyring", "create", flags[1])
			}
			nodes := managedCluster(t, 3, flags...)
			old, removed, oldCA := nodes[0], nodes[2], nodes[0].file(managedCA)
			old.must("access", "key", "create", "job", "--tenant", "acme", "--role", "read-only")
			assert.Equal(t, with != "keyring", strings.Contains(old.must("backup", backup), "copy sealing.keys"))
			removed.offline("recover", "--worker", "--discard-log", "--yes")
			command, again := []string{"restore", backup}, flags
			if with == "recover" { // without a removal, which the journal might have
				restored, again = nodes[1], nodes[1].flags
				command = []string{"recover", "--catalog", backup, "--discard-log", "--yes"}
			} else {
				old.soon("workers", "remove", removed.host, "--force")
				old.soon("access", "ca", "rotate", "--withdraw")
			}
			nodes[1].kill()
			old.offline("recover", "--worker", "--discard-log", "--yes")
			report := restored.must(append(command, "--data-dir", restored.dir)...)
			switch with {
			case "keyring":
				restored.start().exits("--keyring")
			case "sealing.keys":
				require.NoError(t, os.WriteFile(restored.path(with), old.file(with), 0o600))
			}
			flags = append(flags, "--join", restored.rpc)
			removed.start(flags...)
			restored.start(again...).ready()
			removed.await("it is admitted or rejected", func() bool {
				return removed.out.String() != "" || strings.Contains(removed.log.String(), "--rejoin")
			})
			ca := restored.file(managedCA)
			require.NotContains(t, string(ca), string(oldCA), "a hostile node does not verify its peer")
			assert.Equal(t, ca, restored.restart().ready().file(managedCA))
			assert.Contains(t, report, "create --rejoin")
			assert.Equal(t, with == "sealing.keys" || with == "nothing", strings.Contains(report, "copy sealing.keys"))
			assert.Regexp(t, "job .*suspended", restored.must("access", "key", "list", "--tenant", "acme"))
			want := "key-3 encrypts 2 secrets" // the first start has created key-2
			if with == "nothing" {
				want = "key-3 encrypts 1 secret"
			}
			assert.Contains(t, restored.must("access", "rotate-sealing-key"), want)

			old.start(append(flags, restored.invite("--rejoin")...)...).ready().certificate(ca)
			restored.hasFile()
			assert.Empty(t, removed.out.String())
		})
	}
}

func TestManaged_AnAuditSearchDoesNotWaitForARemovedNode(t *testing.T) {
	nodes := managedCluster(t, 3)
	nodes[2].kill()
	nodes[0].soon("workers", "remove", nodes[2].host, "--force")
	out := nodes[0].must("audit")
	assert.NotContains(t, out, "no answer from")
	assert.Contains(t, out, "the records of 1 removed node are not included")
}

func TestContract_TheOperationsOfAManagedCluster(t *testing.T) {
	n := managedCluster(t, 1)[0]
	local, err := localnode.Find(n.dir, "")
	require.NoError(t, err)
	w := &contract{
		t: t, base: local.Server, managed: true, token: func(*operation) string { return local.Token },
		via: &http.Transport{TLSClientConfig: n.trusting(n.file(managedCA))},
	}
	operations := w.read()
	for _, id := range needManaged {
		w.try(operations[slices.IndexFunc(operations, func(o *operation) bool { return o.OperationID == id })], true)
	}
}

func TestManaged_WithAKeyringTheDiskHasNoSecretAndSurvivesARotation(t *testing.T) {
	ring, n := filepath.Join(t.TempDir(), "keyring.yaml"), newManagedNode(t)
	n.must("keyring", "create", ring)
	n.start("--secure").ready()
	require.Contains(t, string(n.file("tls/node.json")), `"key"`)
	n.start("--keyring", ring).ready().put("/f")
	before := string(n.file("tls/node.json"))
	assert.NotRegexp(t, `"key"|tiercel_\w{30}|tiercel_join`, before+string(n.file("local.yaml")))
	assert.NoFileExists(t, n.path("tls/join-command"))

	n.must("keyring", "rotate", ring)
	n.soon("keyring", "rewrite")
	n.await("both versions wrap the key", func() bool {
		var stored struct{ Wrapped [][]byte }
		return json.Unmarshal(n.file("tls/node.json"), &stored) == nil && len(stored.Wrapped) == 2
	})
	n.start().exits("--keyring")
	text, err := os.ReadFile(ring)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(ring, text[strings.LastIndex(string(text), "- {"):], 0o600))
	n.start("--keyring", ring).ready().must("ls", "/")
}

func TestManaged_OneCommandRevokesAllThatAPersonHasCreated(t *testing.T) {
	n := newManagedNode(t).start("--secure").ready()
	create := func(name string, flags ...string) string {
		return strings.TrimSpace(n.must(append(strings.Fields("access token create -q --cluster "+name), flags...)...))
	}
	eve, bob := create("eve", "--role=admin"), create("bob", "--role=admin")
	hop := create("hop", "--role=admin", "--token="+eve)
	last := create("last", "--principal=bob", "--token="+hop)
	n.must("access", "key", "create", "job", "--role=read-only", "--token", last)
	n.must("access", "join-token", "create", "--token", last)
	n.must("access", "token", "revoke", "hop")
	assert.Contains(t, n.must("access", "key", "list"), "/node:local > /eve > /hop > /bob:last")
	n.await("the audit log names her", func() bool {
		return strings.Contains(n.must("audit", "--principal", "/eve"), "bob(last)")
	})
	out, _ := n.try("access", "revoke", "/eve", "--token", last)
	assert.Contains(t, out, "your own credential")
	for _, wrong := range []string{"eve", "default/eve", "/Eve"} {
		out, err := n.try("access", "revoke", wrong)
		assert.Error(t, err, wrong)
		assert.Regexp(t, "(in full:|did you mean) /eve", out)
	}
	out, _ = n.try("access", "revoke", "12345")
	assert.Contains(t, out, "name the person in full")
	const all = `(?s)join_token /join.*token /eve.*token /last.*key default/job`
	assert.Regexp(t, all, n.must("access", "revoke", "/eve", "--dry-run"))
	assert.Regexp(t, all, n.must("access", "revoke", "/eve", "--token", bob))
	assert.NotContains(t, n.must("access", "token", "list", "--token", bob), "/eve")

	out, _ = n.try("backup", n.dir+".backup", "--token", create("manager", "--grant=manage,monitor:/"))
	assert.Contains(t, out, "has no grant of read", "the action manage alone exposes no data")
}
