package drill

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/httpapi/api"
	"tiercel/tools/procs"
)

// A fixture is a directory below fixturesDir with the files that one format has written, and what they must contain.
// Released fixtures never change, so this file must keep reading all of them. fixtures_write_test.go writes one.
const (
	fixturesDir         = "testdata/fixtures"
	fixtureArchive      = "files.tar.zst"
	fixtureExpectations = "expected.json"
)

// expectations is the content of fixtureExpectations.
type expectations struct {
	Clients     map[string]api.Credential // "s3", "hub" and "registry" use these protocols, and the others REST
	Facts       []fact                    // in the order in which they are checked
	StateHashes map[uint64]string         // after each entry of the first node's log
}

// fact is a request, and what its response must have.
type fact struct {
	Request string   // "CLIENT METHOD PATH"
	Send    []string `json:",omitempty"` // headers, as "Name: value"
	Body    string   `json:",omitempty"`

	Status   int      `json:",omitempty"` // 0: any success
	SHA256   string   `json:",omitempty"`
	Headers  []string `json:",omitempty"`
	JSON     any      `json:",omitempty"` // the response may have more fields
	Contains []string `json:",omitempty"`

	NotInBackup bool `json:",omitempty"`
	Coded       bool `json:",omitempty"` // it also holds while a host is down
	Cursor      bool `json:",omitempty"` // it reads a change feed, and gets 410 after a recovery
}

// fixture has the files of a fixture in dir, and the cluster that runs on them.
type fixture struct {
	expectations
	t       *testing.T
	program string
	dir     string
	c       *procs.Cluster
	s3      string      // HOST:PORT at the first node
	tls     *tls.Config // nil: plain HTTP
	via     *http.Client
}

func TestFixtures_TheClusterStartsWithAllItsContent(t *testing.T) {
	eachFixture(t, func(t *testing.T, f *fixture) {
		for _, node := range f.nodes() {
			f.run("fsck --data-dir "+node, f.disks(node)...)
		}
		require.DirExists(t, f.path("node-1/index"))
		require.NoError(t, os.RemoveAll(f.path("node-1/index")))
		f.reopen()
		f.check(func(fact) bool { return true })
		f.checkWithout(f.c.Nodes[1])
	})
}

func TestFixtures_TheArchiveInTheVolumesRecoversTheCluster(t *testing.T) {
	eachFixture(t, func(t *testing.T, f *fixture) {
		var args []string
		for _, node := range f.nodes() {
			args = slices.Concat(args, []string{"--data-dir", node}, f.disks(node))
			for _, lost := range []string{"/log", "/snapshots", "/index"} {
				require.NoError(t, os.RemoveAll(f.path(node+lost)))
			}
		}
		f.run("recover --yes", args...)
		f.reopen()
		f.resume()
		for i, want := range f.Facts {
			if want.Cursor {
				f.Facts[i] = fact{Request: want.Request, Status: 410}
			}
		}
		f.check(func(fact) bool { return true })
		f.checkWithout(f.c.Nodes[2]) // one of the two hosts has data fragments, so the parity is read
	})
}

func TestFixtures_TheBackupsAreRestored(t *testing.T) {
	eachFixture(t, func(_ *testing.T, f *fixture) { f.checkBackups() })
}

// checkBackups restores both kinds of backup, and checks the facts in the cluster that has the content.
func (f *fixture) checkBackups() {
	f.run("restore catalog.backup --data-dir restored")
	f.run("fsck --data-dir restored")

	const from = " --from backup --identity identity"
	f.run("backup verify --read-data" + from)
	f.start(procs.Start, procs.Options{Dir: f.t.TempDir(), Nodes: 1}, func(int) []string { return nil })
	f.run("backup restore" + from)
	f.run("lifecycle resume")
	f.resume()
	f.check(func(want fact) bool { return !want.NotInBackup })
}

// eachFixture runs a subtest on a new copy of each fixture.
func eachFixture(t *testing.T, test func(*testing.T, *fixture)) {
	all, err := os.ReadDir(fixturesDir)
	require.NoError(t, err, "run 'make fixtures'")
	require.NotEmpty(t, all)
	for _, e := range all {
		t.Run(e.Name(), func(t *testing.T) { test(t, unpackFixture(t, filepath.Join(fixturesDir, e.Name()))) })
	}
}

func unpackFixture(t *testing.T, from string) *fixture {
	f := &fixture{t: t, program: build(t), dir: t.TempDir()}
	require.NoError(t, json.Unmarshal(fileContent(t, filepath.Join(from, fixtureExpectations)), &f.expectations))
	require.NotEmpty(t, f.Facts)
	unpacked, err := zstd.NewReader(bytes.NewReader(fileContent(t, filepath.Join(from, fixtureArchive))))
	require.NoError(t, err)
	defer unpacked.Close()
	for archive := tar.NewReader(unpacked); ; {
		h, err := archive.Next()
		if err == io.EOF {
			return f
		}
		require.NoError(t, err)
		content, err := io.ReadAll(archive)
		require.NoError(t, err)
		if h.Typeflag == tar.TypeDir {
			require.NoError(t, os.MkdirAll(f.path(h.Name), 0o700))
		} else {
			require.NoError(t, os.WriteFile(f.path(h.Name), content, 0o600))
		}
	}
}

func fileContent(t *testing.T, name string) []byte {
	content, err := os.ReadFile(name)
	require.NoError(t, err)
	return content
}

func (f *fixture) path(name string) string { return filepath.Join(f.dir, name) }

// nodes returns the data directories.
func (f *fixture) nodes() []string {
	dirs, _ := filepath.Glob(f.path("node-?")) // the pattern is valid
	for i := range dirs {
		dirs[i] = filepath.Base(dirs[i])
	}
	return dirs
}

// disks returns the flags for the disks of a node.
func (f *fixture) disks(node string) (flags []string) {
	dirs, _ := filepath.Glob(f.path(node + "-disk-?"))
	for _, dir := range dirs {
		flags = append(flags, "--disk", dir)
	}
	return flags
}

// start starts nodes with the fixture's tokens and keyring, on new ports.
func (f *fixture) start(how func(procs.Options) (*procs.Cluster, error), opt procs.Options, flags func(int) []string) {
	ports, err := procs.FreePorts(opt.Nodes)
	require.NoError(f.t, err)
	opt.Binary, opt.Token, opt.TLS = f.program, f.Clients["admin"].Token, f.tls
	opt.OneDisk = "a fixture has its own disks"
	if f.tls == nil {
		opt.Plain = "the facts of a fixture are checked with its token file"
	} else {
		opt.CAFile = f.path("node-1/tls/ca.crt")
	}
	opt.ArgsOf = func(n int) []string {
		return append(flags(n), "--s3", fmt.Sprint("127.0.0.1:", ports[n-1]), "--disk-type=ssd", noReadCache,
			"--heartbeat-interval=2s", "--auth-tokens", f.path("tokens"), "--keyring", f.path("keyring"))
	}
	f.s3, f.via = fmt.Sprint("127.0.0.1:", ports[0]), &http.Client{Transport: &http.Transport{TLSClientConfig: f.tls}}
	c, err := how(opt)
	require.NoError(f.t, err)
	f.c = c
	f.t.Cleanup(func() {
		c.Kill()
		if f.t.Failed() {
			f.t.Log(c.Logs(15))
		}
	})
	require.NoError(f.t, f.c.WaitFormed(procs.Timeout))
}

// reopen starts the fixture's own nodes.
func (f *fixture) reopen() {
	f.tls = &tls.Config{RootCAs: x509.NewCertPool()}
	require.True(f.t, f.tls.RootCAs.AppendCertsFromPEM(fileContent(f.t, f.path("node-1/tls/ca.crt"))))
	f.start(procs.StartWaiting, procs.Options{Dir: f.dir, Nodes: len(f.nodes()), License: procs.Unlicensed},
		func(n int) []string { return f.disks(fmt.Sprint("node-", n)) })
}

// resume ends the suspension of the credentials after a restore.
func (f *fixture) resume() {
	f.run("access resume --all")
	f.until("the resumed credentials", func() bool { return f.send("s3 GET /", "").status == http.StatusOK })
}

func (f *fixture) until(what string, so func() bool) {
	f.t.Helper()
	require.True(f.t, procs.Until(procs.Timeout, so), "waiting for %s", what)
}

// run runs a command in the fixture's directory, and returns its standard output.
func (f *fixture) run(line string, more ...string) string {
	f.t.Helper()
	cmd := exec.CommandContext(f.t.Context(), f.program, append(strings.Fields(line), more...)...)
	cmd.Dir, cmd.Stderr, cmd.Env = f.dir, &said{}, []string{"TMPDIR=" + f.t.TempDir()}
	if f.c != nil {
		cmd.Env = append(cmd.Env, f.c.Access().Env(f.c.Nodes[0].Server())...)
	}
	out, err := cmd.Output()
	require.NoError(f.t, err, "%s: %s%s", line, out, cmd.Stderr)
	return strings.TrimSpace(string(out))
}

// send sends a request, in the form of fact.Request, to the first node.
func (f *fixture) send(request, body string, headers ...string) rawResponse {
	f.t.Helper()
	name, line, _ := strings.Cut(request, " ")
	n := f.c.Nodes[0]
	c := rawClient{t: f.t, base: n.URL(), who: f.Clients[name], via: f.via}
	switch name {
	case "s3":
		c.base = strings.Replace(n.Server(), n.HTTP, f.s3, 1)
	case "hub":
		c.base = n.Server() + "/hub"
	case "registry":
		c.base = n.Server() + "/v2"
	}
	return c.send(line, body, headers...)
}

// check checks the selected facts.
func (f *fixture) check(selected func(fact) bool) {
	facts := slices.DeleteFunc(slices.Clone(f.Facts), func(want fact) bool { return !selected(want) })
	require.NotEmpty(f.t, facts)
	for _, want := range facts {
		t, r := f.t, f.send(want.Request, want.Body, want.Send...)
		if r.status != want.Status && (want.Status != 0 || r.status/100 != 2) {
			t.Errorf("%s: status %d: %.300s", want.Request, r.status, r.body)
			continue
		}
		if want.SHA256 != "" {
			assert.Equal(t, want.SHA256, hexSHA256(r.body), want.Request)
		}
		for _, header := range want.Headers {
			name, value, _ := strings.Cut(header, ": ")
			assert.Equal(t, value, r.header.Get(name), "%s: %s", want.Request, name)
		}
		for _, text := range want.Contains {
			assert.Contains(t, r.body, text, want.Request)
		}
		if want.JSON != nil {
			var got any
			r.into(t, &got)
			// A fact that was not read from a fixture can have any Go types.
			var expected any
			text, err := json.Marshal(want.JSON)
			require.NoError(t, errors.Join(err, json.Unmarshal(text, &expected)))
			assert.Equal(t, expected, withFieldsOf(expected, got), want.Request)
		}
	}
}

// checkWithout stops a node, and reads the coded files.
func (f *fixture) checkWithout(n *procs.Node) {
	require.NoError(f.t, n.Stop(procs.Timeout))
	f.check(func(want fact) bool { return want.Coded })
}

func hexSHA256(content string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(content))) }

// withFieldsOf returns the JSON value got without the fields that want lacks, because the API may gain fields.
func withFieldsOf(want, got any) any {
	if reflect.TypeOf(want) != reflect.TypeOf(got) {
		return got
	}
	switch want := want.(type) {
	case map[string]any:
		kept := map[string]any{}
		for name, value := range got.(map[string]any) {
			if like, wanted := want[name]; wanted {
				kept[name] = withFieldsOf(like, value)
			}
		}
		return kept
	case []any:
		kept := slices.Clone(got.([]any))
		for i := range min(len(want), len(kept)) {
			kept[i] = withFieldsOf(want[i], kept[i])
		}
		return kept
	}
	return got
}
