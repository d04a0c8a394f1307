package drill

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/tools/procs"
)

var (
	buildOnce sync.Once
	binary    string
	buildErr  error
)

// hideFullDisk gives all servers the free space of this machine's disk as their capacity, if that disk is so full that
// they would soon warn of it and open no volumes. Explicit capacities go first.
func hideFullDisk() {
	var disk syscall.Statfs_t
	if syscall.Statfs(os.TempDir(), &disk) == nil && disk.Bavail < disk.Blocks/4 {
		os.Setenv("TIERCEL_CAPACITY", fmt.Sprint(disk.Bavail*uint64(disk.Bsize)))
	}
}

// TestMain takes away what build has made: it is large, and each run makes one.
func TestMain(m *testing.M) {
	hideFullDisk()
	status := m.Run()
	if binary != "" {
		_ = os.RemoveAll(filepath.Dir(binary)) // it is in the system's temporary directory
	}
	os.Exit(status)
}

// build compiles the server once for all drills.
func build(t *testing.T) string {
	t.Helper()
	buildOnce.Do(func() {
		dir, err := os.MkdirTemp("", "tiercel-drill")
		if err != nil {
			buildErr = err
			return
		}
		binary, buildErr = procs.Build(dir)
	})
	require.NoError(t, buildErr)
	return binary
}

var (
	licenseOnce sync.Once
	licenseErr  error
)

// enterprise is a file with a development licence, made once for all drills.
func enterprise(t *testing.T) string {
	t.Helper()
	file := filepath.Join(filepath.Dir(build(t)), "license.txt")
	licenseOnce.Do(func() { licenseErr = procs.IssueLicense(binary, "enterprise", file) })
	require.NoError(t, licenseErr)
	return file
}

// server is a single node whose data directory is its only disk, as in "One node" of docs/operations/install.md.
type server struct {
	*procs.Access
	cmd  *exec.Cmd
	url  string // for --server
	base string // URL of the API
	s3   string // HOST:PORT
	logs *said
}

// said is what a process writes while it runs.
type said struct {
	mu   sync.Mutex
	text strings.Builder
}

// Write implements io.Writer.
func (s *said) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(p)
}

// String is what was written so far.
func (s *said) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.String()
}

var readyLine = regexp.MustCompile(`^ready http=(\S+) rpc=(\S+) node=(\S+)(?: s3=(\S+))?$`)

// start runs a secure server on dir, waits for its ready line, and creates credentials in it.
func start(t *testing.T, dir string, more ...string) *server {
	t.Helper()
	// A licence that more may replace: tiers are asked for by name.
	return startUnlicensed(t, dir, append([]string{"--license", enterprise(t)}, more...)...)
}

// startUnlicensed is start at the level free.
func startUnlicensed(t *testing.T, dir string, more ...string) *server {
	t.Helper()
	return launch(t, dir, func() *procs.Access { return authorize(t, dir) }, append(more, "--secure")...)
}

// startPlain is start without --secure. The caller states the reason.
func startPlain(t *testing.T, reason, dir string, more ...string) *server {
	t.Helper()
	t.Logf("a node without --secure: %s", reason)
	return launch(t, dir, func() *procs.Access { return procs.NewAccess("", nil) }, more...)
}

// authorize creates credentials in the secure node that runs on dir.
func authorize(t *testing.T, dir string) *procs.Access {
	t.Helper()
	a, err := procs.Authorize(build(t), dir, filepath.Join(t.TempDir(), "ca.crt"))
	require.NoError(t, err)
	return a
}

// launch starts a server, and calls access when it is ready.
func launch(t *testing.T, dir string, access func() *procs.Access, more ...string) *server {
	t.Helper()
	s := &server{logs: &said{}}
	args := append([]string{
		"server", "--data-dir", dir, "--http", "127.0.0.1:0", "--rpc", "127.0.0.1:0", "--s3", "127.0.0.1:0",
	}, more...)
	s.cmd = exec.Command(build(t), args...)
	s.cmd.Stderr = s.logs
	out, err := s.cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, s.cmd.Start())
	t.Cleanup(func() { s.kill() })
	line := make(chan string, 1)
	go func() {
		text, _ := bufio.NewReader(out).ReadString('\n')
		line <- strings.TrimSpace(text)
		_, _ = io.Copy(io.Discard, out)
	}()
	select {
	case text := <-line:
		m := readyLine.FindStringSubmatch(text)
		if m == nil {
			_ = s.cmd.Wait()
			require.Fail(t, "no ready line", "%q; logs: %s", text, s.logs.String())
		}
		s.Access = access()
		s.url, s.s3 = s.URL(m[1]), m[4]
		s.base = s.url + "/api/v1/storage"
	case <-time.After(procs.Timeout):
		s.kill()
		require.Fail(t, "it does not get ready", "%s", s.logs.String())
	}
	return s
}

// kill is kill -9.
func (s *server) kill() {
	if s.cmd.ProcessState == nil {
		_ = s.cmd.Process.Kill()
		_ = s.cmd.Wait()
	}
}

// command prepares a command that uses the server as its admin.
func (s *server) command(args ...string) *exec.Cmd { return s.Command(binary, s.url, args...) }

// do sends one request; a transport error means that the outcome is not known.
func (s *server) do(method, path string, body []byte) (status int, content []byte, err error) {
	req, err := http.NewRequest(method, s.base+path, strings.NewReader(string(body)))
	if err != nil {
		return 0, nil, err
	}
	resp, err := (&http.Client{Transport: s.Access, Timeout: time.Minute}).Do(req)
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close()
	content, err = io.ReadAll(resp.Body)
	return resp.StatusCode, content, err
}
