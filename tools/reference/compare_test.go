package reference

import (
	"cmp"
	"crypto/sha256"
	"encoding/gob"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/upgrade"
	"tiercel/messages"
	"tiercel/messages/commandlog"
	"tiercel/messages/messagetest"
	"tiercel/tools/reference/replay"
)

const repositoryRoot = "../.."

var (
	logsDir  = flag.String("logs", repositoryRoot+"/bin/commands", "the directory of the recorded logs")
	allKinds = flag.Bool("all-kinds", true, "fail unless the logs have every kind of command")
)

func extract(t *testing.T) Source {
	source, err := Extract(repositoryRoot, t.TempDir())
	require.NoError(t, err)
	return source
}

func TestRelease_ComputesTheSameFromEveryLog(t *testing.T) {
	files, err := filepath.Glob(filepath.Join(*logsDir, "*"))
	require.NoError(t, err)
	require.NotEmpty(t, files, "%s has no logs; run 'make commands'", *logsDir)
	c := &comparison{t: t, accepted: map[string]bool{}}
	c.startReplayer()
	seen := map[[sha256.Size]byte]bool{} // many tests begin and end alike
	for _, file := range files {
		logs, err := commandlog.Read(file)
		require.NoError(t, err)
		// Short logs come first, so that a difference is found early, and in an example that is easy to read.
		slices.SortStableFunc(logs, func(a, b []commandlog.Entry) int { return cmp.Compare(len(a), len(b)) })
		for _, recorded := range logs {
			entries := forRelease(t, recorded)
			if sum := checksum(entries); !seen[sum] {
				seen[sum] = true
				c.compare(fmt.Sprintf("log %d of %s", recorded[0].Log, filepath.Base(file)), entries)
			}
		}
	}
	t.Logf("%d entries of %d logs give the same results as in release %s", c.entries, len(seen), Release)
	if *allKinds {
		for _, kind := range kindsOfRelease() {
			assert.True(t, c.accepted[kind], "no log has an accepted %s; send one in a test of the catalog", kind)
		}
	}
}

func checksum(entries []replay.Entry) [sha256.Size]byte {
	sum := sha256.New()
	for _, e := range entries {
		fmt.Fprintln(sum, e.Index, len(e.Command))
		sum.Write(e.Command)
	}
	return [sha256.Size]byte(sum.Sum(nil))
}

// kindsOfRelease lists the kinds of command, with their actions, that a cluster may log before it is finalized.
func kindsOfRelease() []string {
	return slices.DeleteFunc(messagetest.AllKinds(new(messages.Command).ProtoReflect().Descriptor()),
		func(kind string) bool {
			cmd := &messages.Command{}
			messagetest.SetKind(cmd.ProtoReflect(), kind)
			_, err := upgrade.Fit(upgrade.Added, cmd, ClusterVersion)
			return err != nil
		})
}

// comparison replays logs on both catalogs.
type comparison struct {
	t         *testing.T
	requests  *gob.Encoder
	responses *gob.Decoder

	entries  int
	accepted map[string]bool // by messagetest.KindOf
}

func (c *comparison) startReplayer() {
	program, err := extract(c.t).Replayer(repositoryRoot)
	require.NoError(c.t, err)
	cmd := exec.Command(program)
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	require.NoError(c.t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(c.t, err)
	require.NoError(c.t, cmd.Start())
	c.t.Cleanup(func() { _, _ = in.Close(), cmd.Wait() })
	c.requests, c.responses = gob.NewEncoder(in), gob.NewDecoder(out)
}

// replay runs a request on both catalogs concurrently. Only ours restarts: voters restart at different entries.
func (c *comparison) replay(request replay.Request) (ours, released replay.Response) {
	require.NoError(c.t, c.requests.Encode(request))
	request.Restart = true
	var running sync.WaitGroup
	running.Go(func() { ours = replay.Run(request) })
	err := c.responses.Decode(&released)
	running.Wait()
	require.NoError(c.t, err)
	return ours, released
}

func (c *comparison) compare(name string, entries []replay.Entry) {
	ours, released := c.replay(replay.Request{Entries: entries})
	for i, want := range released.Outcomes {
		have := ours.Outcomes[i]
		switch {
		case want.Halted != "":
			return // voters with the old program stop here, so they cannot disagree with any outcome
		case want.Version > ClusterVersion: // the new rules begin with the entry that finalizes the upgrade
			want.Hash, want.WorkRows, want.WorkBytes = have.Hash, have.WorkRows, have.WorkBytes
		}
		if have != want {
			c.t.Fatalf("entry %d of %s has another outcome than in release %s, so the voters of a cluster that is "+
				"being upgraded would diverge. A changed rule needs a version gate; see docs/howto/format.md.\n"+
				"command: %.2000v\n%s", entries[i].Index, name, Release,
				decode[messages.Command](c.t, entries[i].Command), c.describe(entries[:i+1], have, want))
		}
		c.entries++
		if decode[messages.CommandResult](c.t, []byte(want.Result)).Code == "" {
			c.accepted[messagetest.KindOf(decode[messages.Command](c.t, entries[i].Command))] = true
		}
		if want.Version > ClusterVersion {
			return
		}
	}
}

// describe says how the outcomes of the last entry differ.
func (c *comparison) describe(entries []replay.Entry, have, want replay.Outcome) string {
	if have.Halted != "" {
		return "only this catalog halts: " + have.Halted
	}
	var text strings.Builder
	differ := func(what string, have, want any) {
		if ours, theirs := fmt.Sprint(have), fmt.Sprint(want); ours != theirs {
			fmt.Fprintf(&text, "%s\n\tnow:      %.1000s\n\treleased: %.1000s\n", what, ours, theirs)
		}
	}
	differ("result", decode[messages.CommandResult](c.t, []byte(have.Result)),
		decode[messages.CommandResult](c.t, []byte(want.Result)))
	differ("work in rows and bytes", []int{have.WorkRows, have.WorkBytes}, []int{want.WorkRows, want.WorkBytes})
	ours, released := c.replay(replay.Request{Entries: entries, WantRows: true})
	keys := slices.AppendSeq(slices.Collect(maps.Keys(ours.Rows)), maps.Keys(released.Rows))
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		if text.Len() < 10_000 {
			differ(fmt.Sprintf("row %q", key), quoteRow(ours.Rows, key), quoteRow(released.Rows, key))
		}
	}
	return text.String()
}

func quoteRow(rows map[string]string, key string) string {
	if value, exists := rows[key]; exists {
		return fmt.Sprintf("%q", value)
	}
	return "no row"
}

func decode[T any, M interface {
	*T
	proto.Message
}](t *testing.T, data []byte) M {
	m := M(new(T))
	if err := proto.Unmarshal(data, m); err != nil {
		t.Fatal(err)
	}
	return m
}
