//go:build endurance

package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/httpapi/api"
	"tiercel/tools/procs"
)

// endurance is a cluster under load and faults, which is linked to a single node.
type endurance struct {
	t           *testing.T
	chance      *rand.Rand // for the faults
	began       time.Time
	loadPercent int
	east, west  *secureCluster

	program, ring, backups string
	evidence               string                    // logs and profiles; it is kept after a failure
	owners                 map[string]api.Credential // by the tenant of an area

	areas                   []*area
	ledger                  ledger
	resting                 resting
	consumer                *consumer
	fragileLoad             sync.RWMutex // the steps of fragile areas share it
	overQuota               atomic.Int64 // rejected writes
	backupFrom, backupUntil time.Time
}

var linkedPrefixes = []string{"/models/", "/vault/", "/users/", restingSmall}

func TestEndurance_UnderFaultsNothingIsLostAndNothingLeaks(t *testing.T) {
	length := time.Duration(rounds(t, "DRILL_MINUTES", 90)) * time.Minute
	next, d := buildNext(t), startEndurance(t)
	ctx, cancel := context.WithCancel(t.Context())
	var load sync.WaitGroup
	t.Cleanup(load.Wait) // the end of the test cancels the requests
	var consuming sync.WaitGroup
	t.Cleanup(consuming.Wait)
	consuming.Go(func() { d.consume(t.Context()) })
	d.fill()
	sampled, sampler := &area{prefix: restingPrefix, every: time.Second / 4}, nextSeed(t)
	load.Go(func() { d.repeat(ctx, sampled, sampler, &sampled.reads, (*visit).sampleResting) })
	for _, a := range d.areas {
		writer, reader := nextSeed(t), nextSeed(t)
		load.Go(func() { d.repeat(ctx, a, writer, &a.writes, a.write) })
		load.Go(func() { d.repeat(ctx, a, reader, &a.reads, (*visit).verifyAny) })
	}
	defer cancel()
	d.began = time.Now()
	d.stabilize("the start")
	d.upgrade(next)
	d.program = next
	d.stabilize("the upgrade")

	nodes := []*watched{{cluster: d.east}, {cluster: d.west}}
	defer func() {
		for _, w := range nodes {
			w.report(t, length >= levelsJudgedFrom && !t.Failed())
		}
	}()
	rotate, backUp := sync.OnceFunc(d.rotateKey), sync.OnceFunc(func() { load.Go(d.backUp) })
	var order []int
	for played := 0; time.Since(d.began) < length || played < len(enduranceFaults); played++ {
		if len(order) == 0 {
			order = d.chance.Perm(len(enduranceFaults))
		}
		if time.Since(d.began) > length/3 {
			rotate()
		}
		if time.Since(d.began) > length/2 {
			backUp()
		}
		fault, victim := enduranceFaults[order[0]], d.east.nodes[1+d.chance.IntN(len(d.east.nodes)-1)]
		order = order[1:]
		fault.inject(d, victim)
		d.stabilize(fault.name)
		for _, w := range nodes {
			w.sample(d, fault.name)
		}
	}
	cancel()
	load.Wait()
	d.checkEnd()
	if length < levelsJudgedFrom {
		t.Logf("NOT JUDGED: memory, goroutines and open files need a run of %v", levelsJudgedFrom)
	}
}

func startEndurance(t *testing.T) *endurance {
	dir := t.TempDir()
	evidence, err := os.MkdirTemp("", "tiercel-endurance")
	require.NoError(t, err)
	t.Logf("logs and profiles: %s", evidence)
	t.Cleanup(func() {
		if !t.Failed() {
			assert.NoError(t, os.RemoveAll(evidence))
		}
	})
	d := &endurance{
		t: t, chance: rand.New(rand.NewPCG(nextSeed(t), 0)), loadPercent: rounds(t, "DRILL_LOAD", 100),
		program: build(t), ring: filepath.Join(dir, "keyring"), backups: filepath.Join(dir, "backups"),
		evidence: evidence, owners: map[string]api.Credential{}, areas: enduranceAreas(),
		ledger: ledger{paths: map[string][]*mutation{}}, consumer: newConsumer(),
		resting: resting{smallFiles: rounds(t, "DRILL_FILES", 200_000), gibibytes: rounds(t, "DRILL_GIB", 5)},
	}
	newManagedNode(t).must("keyring", "create", d.ring)
	d.west = d.startCluster("west", 1)
	west, secrets := d.west.nodes[0], filepath.Join(dir, "link-secrets")
	token := strings.TrimSpace(west.must("access", "token", "create", "-q", "east", "--role=link"))
	require.NoError(t, os.WriteFile(secrets,
		fmt.Appendf(nil, "secrets: [{name: west, token: %s, ca: %s}]", token, west.path(managedCA)), 0o600))
	d.east = d.startCluster("east", 4, "--link-secrets", secrets)
	d.await("the cluster to form", d.healed)
	d.configure()
	return d
}

func (d *endurance) configure() {
	t, first := d.t, d.east.nodes[0]
	for _, line := range []string{
		"encoding set /models --erasure 4+2 --per-host 2 --compress --encrypt",
		"encoding set /vectors --erasure 2+1",
		"encoding set /vault --compress --encrypt",
		"encoding set /datasets --compress",
		"encoding set " + restingCoded + " --erasure 4+2 --per-host 2 --encrypt",
		fmt.Sprint("lifecycle set ", restingFiller, " --expire-after ", 3*keptFor),
		"feed set / --max-size 256MiB",
		fmt.Sprint("versioning enable /history --keep ", keptFor),
		fmt.Sprint("lock enable /locked --mode compliance --for ", keptFor),
		"lifecycle set /locked --keep-versions 1s",
		fmt.Sprint("lifecycle set /expiring --expire-after ", keptFor),
		fmt.Sprint("lifecycle set / --abort-uploads-after ", keptFor),
		"lifecycle set /runs --to-tier 2 --after 20s",
		"lifecycle set /models/org/llm --keep-releases 8",
		"link add dr --token-name west --endpoints " + d.west.servers(0) + " --prefix " +
			strings.Join(linkedPrefixes, " --prefix "),
	} {
		first.soon(strings.Fields(line)...)
	}
	for tenant, limit := range map[string]int64{"": 1 << 40, limitedTenant: limitedBytes} {
		r := api.CredentialRequest{Name: "load", Role: "read-write"}
		r.Tenant = cmp.Or(tenant, "default")
		owner, err := d.east.admin.CreateToken(t.Context(), r)
		require.NoError(t, err)
		r.Name = "load-s3"
		key, err := d.east.admin.CreateKey(t.Context(), r)
		require.NoError(t, err)
		owner.AccessKey, owner.SecretKey = key.AccessKey, key.SecretKey
		d.owners[tenant] = owner
		_, err = d.east.admin.SetQuota(t.Context(), r.Tenant, &limit)
		require.NoError(t, err)
	}
	d.await("the bucket", func() error {
		c, bucket, _ := (&visit{endurance: d, random: d.chance}).object("/objects/")
		_, err := c.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: bucket})
		return err
	})
}

func unless(holds bool, format string, args ...any) error {
	if holds {
		return nil
	}
	return fmt.Errorf(format, args...)
}

// await repeats try until it succeeds. It ends the test if the load has failed.
func (d *endurance) await(what string, try func() error) {
	d.t.Helper()
	var err error
	procs.Until(3*procs.Timeout, func() bool {
		if err = try(); err != nil {
			pause(d.t.Context(), 400*time.Millisecond)
		}
		return err == nil || d.t.Failed()
	})
	require.False(d.t, d.t.Failed(), "ending after a failure")
	require.NoError(d.t, err, "waiting for %s", what)
}

// stabilize waits until the cluster has healed and all frequent writers make progress. It tries to make the first node
// the master, so that samples are comparable.
func (d *endurance) stabilize(after string) {
	d.t.Logf("%s %.1f min: %s", time.Now().UTC().Format(time.StampMilli), time.Since(d.began).Minutes(), after)
	d.await("the cluster to heal after "+after, d.healed)
	d.promote(d.east.nodes[0])
	var before []int64
	for _, a := range d.areas {
		before = append(before, a.writes.Load())
	}
	for i, a := range d.areas {
		d.await("a write to "+a.prefix, func() error {
			return unless(a.writes.Load() > before[i] || (a.every > 4*time.Second && before[i] > 0), "there is none")
		})
	}
	d.await("the cluster to heal after the promotion", d.healed)
	for _, n := range slices.Concat(d.east.nodes, d.west.nodes) {
		require.True(d.t, n.running(), "%s has exited", n.host)
	}
}

// backUp runs during the faults. As the guide says, it repeats an interrupted command.
func (d *endurance) backUp() {
	var err error
	var out []byte
	for range 3 {
		cmd := exec.CommandContext(d.t.Context(), d.program, "backup", "create", "--to", d.backups, "--limit", "10MB/s")
		cmd.Env = []string{
			"TIERCEL_SERVER=" + d.east.servers(0), "TIERCEL_TOKEN=" + d.east.token, "TMPDIR=" + filepath.Dir(d.backups),
			"TIERCEL_TLS_CA=" + d.east.nodes[0].path(managedCA),
		}
		d.backupFrom = time.Now()
		out, err = cmd.CombinedOutput()
		d.backupUntil = time.Now()
		d.t.Logf("the backup has ended after %v: %v %s", d.backupUntil.Sub(d.backupFrom), err, out)
		if err == nil || d.t.Context().Err() != nil {
			return
		}
	}
	d.t.Error("the backup has failed three times")
}

// compare reads all paths of the chosen areas that the ledger or the listing has. It returns those whose content was
// impossible between from and until.
func (d *endurance) compare(s *secureCluster, from, until time.Time, chosen func(*area) bool) (problems error) {
	files := 0
	for i, a := range d.areas {
		if !chosen(a) {
			continue
		}
		conn, paths := s.connect(s.token, a.tenant, i%len(s.nodes), nil), d.ledger.below(a.prefix)
		defer conn.Close()
		for entry, err := range conn.List(d.t.Context(), a.prefix, "") {
			require.NoError(d.t, err)
			paths = append(paths, entry.File.Path)
		}
		slices.Sort(paths)
		for _, path := range slices.Compact(paths) {
			got, err := download(d.t.Context(), conn, path, 0)
			require.NoError(d.t, err, path)
			problems = errors.Join(problems, d.ledger.check(path, got, from, cmp.Or(until, time.Now())))
			files++
		}
	}
	d.t.Logf("compared %d paths in %s", files, s.nodes[0].host)
	return problems
}

func (d *endurance) checkEnd() {
	t, ended := d.t, time.Now()
	for _, a := range d.areas {
		t.Logf("%-17s %6d writes, %6d reads, %3d interrupted", a.prefix, a.writes.Load(), a.reads.Load(),
			a.unknown.Load())
	}
	assert.NoError(t, d.compare(d.east, ended, time.Time{}, func(*area) bool { return true }))
	assert.NoError(t, d.compareResting(d.east, restingPrefix))
	d.compareConsumer()
	d.await("the link", func() error {
		l, err := d.east.admin.Link(t.Context(), "dr")
		return unless(l.State == "in_sync" && l.CompleteUntil != nil && l.CompleteUntil.Time().After(ended),
			"%+v %v", l, err)
	})
	assert.NoError(t, d.compare(d.west, ended, time.Time{}, func(a *area) bool {
		return slices.ContainsFunc(linkedPrefixes, func(p string) bool { return strings.HasPrefix(a.prefix, p) })
	}))
	assert.NoError(t, d.compareResting(d.west, restingSmall))
	d.await("the end of the old key", func() error { return d.keyIs(1, "retired", "in_backups") })
	assert.Positive(t, d.overQuota.Load(), "writes that the quota has rejected")
	d.east.nodes[0].must("quota", "verify")

	restored := d.startCluster("restored", 1)
	restored.nodes[0].must("backup", "restore", "--from", d.backups)
	saved := func(a *area) bool { return a.prefix != "/cache/" }
	assert.NoError(t, d.compare(restored, d.backupFrom, d.backupUntil, saved))
	assert.NoError(t, d.compareResting(restored, restingPrefix))
	assert.ErrorContains(t, d.compare(restored, ended, time.Time{}, saved), "is lost",
		"the checker must notice that the restored cluster lacks the writes after the backup")
}
