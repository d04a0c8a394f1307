//go:build backup

package drill

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/httpapi/api"
	"tiercel/tools/procs"
)

const backupTarget, loadSlots = "s3://backups/drill", 8

// backupDrill has the current cluster, and all that survives its loss.
type backupDrill struct {
	lostAt time.Time // when the first cluster was destroyed

	t       *testing.T
	c       *procs.Cluster
	minio   *backupBucket
	dir     string                    // of the key files
	owners  map[string]api.Credential // a token and an S3 key for each compared tenant
	commit  string                    // of the release v1 in the default tenant
	written atomic.Int64              // the last acknowledged write of the load
}

// savedBackup is the output of 'backup create', and what the drill knows of its content.
type savedBackup struct {
	ID          string
	Uploaded    int   `json:"uploaded_bytes"`
	first, last int64 // bounds of the load's newest write
	tier3       bool
}

func TestBackup_EverythingComesBackAfterTheClusterIsGone(t *testing.T) {
	d := &backupDrill{t: t, dir: t.TempDir(), minio: startMinIO(t), owners: map[string]api.Credential{}}
	local := &fortress{t: t}
	local.must("keyring", "create", d.dir+"/keyring", "--name", "lab", "--tenants", "default")
	identity, err := age.GenerateX25519Identity()
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(d.dir+"/identity", []byte(identity.String()), 0o600))

	d.start(t, 6)
	d.fill()
	first, second := d.backUp("backup create -o json --to " + backupTarget + " --recipient " +
		identity.Recipient().String())
	want := d.observe()
	d.lostAt = time.Now()
	d.c.Kill()
	for _, n := range d.c.Nodes {
		require.NoError(t, n.Erase())
	}
	owner := d.owners["default"]
	d.minio.checkHides(secretMarker, plainMarker, "safetensors", "/history/", owner.AccessKey, owner.SecretKey)
	from := " --from " + backupTarget + " --identity identity"
	d.run("backup verify --read-data" + from)

	t.Run("three nodes", func(t *testing.T) {
		d.start(t, 3)
		restore := "backup restore --at " + first.ID + from
		d.interrupt(restore, 1, readsLargeRange, func(p *os.Process) { assert.NoError(t, p.Kill()) })
		assert.Regexp(t, `found \d+ files unchanged`, d.run(restore))
		d.check(want, first)
	})
	t.Run("one node", func(t *testing.T) {
		d.start(t, 1)
		d.run("backup restore" + from)
		d.check(want, second)
	})
}

// start replaces the cluster by an empty one.
func (d *backupDrill) start(t *testing.T, nodes int) {
	c := startCluster(t, procs.Options{
		Nodes: nodes, Args: []string{"--heartbeat-interval=2s", noReadCache, "--keyring", d.dir + "/keyring"},
	})
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(c.Logs(10))
		}
	})
	d.t, d.c = t, c
	// The admin's own S3 key would be an additional item in the listings of a restored cluster.
	var list struct{ Keys []api.Credential }
	d.rest("default").must("GET /keys?tenant=default", "").into(t, &list)
	require.Len(t, list.Keys, 1)
	d.run("access key revoke " + list.Keys[0].Name)
}

func (d *backupDrill) command(line string) *exec.Cmd {
	cmd := exec.CommandContext(d.t.Context(), build(d.t), strings.Fields(line)...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = d.dir, &said{}, &said{}
	cmd.Env = append(d.c.Access().Env(strings.Join(d.c.Servers(), ",")), "HOME="+d.dir, "TMPDIR="+d.dir,
		"AWS_ENDPOINT_URL="+d.minio.proxy, "AWS_ACCESS_KEY_ID="+minioRoot, "AWS_SECRET_ACCESS_KEY="+minioRoot,
	)
	return cmd
}

// run returns the output of a command. The drill continues after a failure.
func (d *backupDrill) run(line string) string {
	d.t.Helper()
	cmd := d.command(line)
	assert.NoError(d.t, cmd.Run(), "%s: %.2000s%.4000s", line, cmd.Stdout, cmd.Stderr)
	return fmt.Sprint(cmd.Stdout)
}

// interrupt is like run, but blocks the matching requests to the bucket, except the first few, until midway returns.
func (d *backupDrill) interrupt(
	line string, pass int64, match func(*http.Request) bool, midway func(*os.Process),
) string {
	d.t.Helper()
	var seen atomic.Int64
	var exited atomic.Bool
	blocked, release := context.WithCancel(d.t.Context())
	defer release()
	d.minio.before.Store(new(func(r *http.Request) {
		if match(r) && seen.Add(1) > pass {
			<-blocked.Done()
		}
	}))
	cmd := d.command(line)
	require.NoError(d.t, cmd.Start())
	go func() {
		_ = cmd.Wait() // its status is in ProcessState
		exited.Store(true)
	}()
	procs.Until(procs.Timeout, func() bool { return seen.Load() > pass || exited.Load() })
	require.Greater(d.t, seen.Load(), pass, "%s was not interrupted: %s%.4000s", line, cmd.Stdout, cmd.Stderr)
	midway(cmd.Process)
	release()
	d.until("the end of "+line, exited.Load)
	assert.LessOrEqual(d.t, cmd.ProcessState.ExitCode(), 0, "%s: %.4000s", line, cmd.Stderr) // -1: killed
	return fmt.Sprint(cmd.Stdout)
}

func (d *backupDrill) until(what string, so func() bool) {
	d.t.Helper()
	require.True(d.t, procs.Until(procs.Timeout, so), "waiting for %s", what)
}

// backUp makes two backups under load. The first continues a killed one, and loses the master.
func (d *backupDrill) backUp(create string) (first, second savedBackup) {
	t := d.t
	ctx, stop := context.WithCancel(t.Context())
	var load sync.WaitGroup
	defer load.Wait()
	defer stop()
	load.Go(func() { d.writeCounter(ctx) })
	d.until("the load", func() bool { return d.written.Load() > loadSlots })

	d.interrupt(create, 2, requestsTo("PUT", "/packs/"), func(p *os.Process) {
		d.until("two indexes", func() bool { return strings.Count(d.minio.list(), "/index/") >= 2 })
		assert.NoError(t, p.Kill())
	})
	assert.Contains(t, d.run("backup ls --from "+backupTarget), "has no backup")

	var master *procs.Node
	first.first = d.written.Load()
	// A backup reads the indexes after its snapshot, and before any content.
	out := d.interrupt(create, 0, requestsTo("GET", "/index/"), func(*os.Process) {
		first.last = d.written.Load() + 1
		d.until("the load to replace its files", func() bool { return d.written.Load() > first.last+loadSlots })
		master = masterOf(t, d.c)
		master.Kill()
	})
	require.NoError(t, json.Unmarshal([]byte(out), &first), out)
	assert.Less(t, first.Uploaded, backupLargeBytes, "the packs of the killed backup are reused")
	require.NoError(t, master.Start())
	require.NoError(t, d.c.WaitFormed(procs.Timeout))

	d.rest("load").must("GET /files/cache/rebuildable", "") // its only copy may be on the restarted node
	second.first, second.tier3 = d.written.Load(), true
	require.NoError(t, json.Unmarshal([]byte(d.run(create+" --include-tier3")), &second))
	second.last = d.written.Load() + 1
	assert.Less(t, second.Uploaded, backupLargeBytes/10, "the second backup is incremental")
	return first, second
}

// writeCounter writes 1, 2, 3 and so on to a ring of files, which therefore always have consecutive numbers.
func (d *backupDrill) writeCounter(ctx context.Context) {
	pace := time.Tick(20 * time.Millisecond)
	for try := 0; ctx.Err() == nil; try++ {
		<-pace
		n, node := d.written.Load()+1, d.c.Nodes[try%len(d.c.Nodes)]
		header := http.Header{"X-Tenant-Id": {"load"}, "Idempotency-Key": {fmt.Sprint("counter-", n)}}
		if d.c.Do(node, "PUT", fmt.Sprint("/files/models/", n%loadSlots), header, fmt.Sprint(n), nil) == nil {
			d.written.Store(n)
		}
	}
}
