package main

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

// service has the fields of a Compose service that affect its process.
type service struct {
	Image       string
	Environment map[string]string
	Healthcheck struct{ Test []string }
}

func readService(t *testing.T) service {
	text, err := os.ReadFile(filepath.Join(built.dir, "compose.yaml"))
	require.NoError(t, err)
	var file struct{ Services struct{ Tiercel service } }
	require.NoError(t, yaml.Unmarshal(text, &file))
	return file.Services.Tiercel
}

// up starts the service, and returns when its health check passes.
func (s service) up(t *testing.T, c *container, secret string) (stop func()) {
	for name, value := range s.Environment { // Compose has the shell's syntax for variables
		c.Env = append(c.Env, name+"="+run(t, "env", "-i", "S3_SECRET_KEY="+secret, "sh", "-c", "printf %s "+value))
	}
	require.Equal(t, []string{"CMD", "tiercel"}, s.Healthcheck.Test[:2], "the image has no other program")
	healthy := func() bool { return c.command(t, s.Healthcheck.Test[2:]...).Run() == nil }
	require.False(t, healthy())
	node := c.command(t, c.Cmd...)
	node.SysProcAttr.Cloneflags = syscall.CLONE_NEWPID
	require.NoError(t, node.Start())
	t.Cleanup(func() { _ = node.Wait() })
	for start := time.Now(); !healthy(); {
		require.Less(t, time.Since(start), patience)
	}
	return func() {
		require.NoError(t, node.Process.Signal(syscall.SIGTERM))
		require.NoError(t, node.Wait())
	}
}

func TestAsRoot_TheComposeFileGivesAKeyAndBucketsWithoutAnotherCommand(t *testing.T) {
	t.Parallel()
	// The file has fixed ports. Processes inherit the network of this thread, which ends with the test.
	runtime.LockOSThread()
	require.NoError(t, syscall.Unshare(syscall.CLONE_NEWNET))
	run(t, "ip", "link", "set", "lo", "up")
	curl := func(args ...string) string {
		return run(t, "curl", append(args, "-sS", "--noproxy", "*", "--connect-to", "::127.0.0.1:", "-w",
			"%{http_code}")...)
	}
	s3 := func(key, path string, args ...string) string {
		return curl(append(args, "--aws-sigv4", "aws:amz:us-east-1:s3", "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD",
			"--user", key, "http://tiercel:9000"+path)...)
	}
	const first, second = "the-first-secret-key", "the-second-secret-key"
	const file = "http://tiercel:8880/api/v1/storage/files/models/a"

	s := readService(t)
	c := unpackImage(t, s.Image)
	stop := s.up(t, &c, first)
	require.Regexp(t, "<Name>datasets</Name>.*<Name>models</Name>", s3("admin:"+first, "/"))
	require.Equal(t, "200", s3("admin:"+first, "/models/a", "-X", "PUT", "-d", "weights"))
	require.Regexp(t, "403$", s3("tiercel-dev:tiercel-dev", "/models/a"))
	require.Regexp(t, "403$", curl("http://tiercel:9000/models/a"))
	require.Regexp(t, "401$", curl(file))
	token, err := c.command(t, "access", "token", "create", "me", "--cluster", "--role", "admin").Output()
	require.NoError(t, err)
	const policy = `{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Principal":"*",` +
		`"Action":"s3:DeleteObject","Resource":"arn:aws:s3:::models/*"}]}`
	require.Equal(t, "204", s3("admin:"+first, "/models?policy=", "-X", "PUT", "-d", policy))
	require.NoError(t, c.command(t, "backup", "create", "--to", "/tmp/backups").Run())
	settings, err := c.command(t, "server", "--check").Output()
	require.NoError(t, err)
	require.NotContains(t, string(settings), first)
	stop()

	stop = s.up(t, &c, second)
	require.Regexp(t, "403$", s3("admin:"+first, "/models/a"))
	require.Equal(t, "weights200", s3("admin:"+second, "/models/a"))
	require.Equal(t, "weights200", curl(file, "--oauth2-bearer", strings.TrimSpace(string(token))))
	stop()
	require.Error(t, command(t, "grep", "-r", "-e", first, "-e", second, c.root+"/var").Run(), "a secret is on disk")

	// The buckets that a new volume gets must not displace those of a backup.
	run(t, "find", c.root+"/var/lib/tiercel", "-mindepth", "1", "-delete")
	stop = s.up(t, &c, second)
	for range 2 {
		require.NoError(t, c.command(t, "backup", "restore", "--from", "/tmp/backups").Run())
	}
	require.Contains(t, s3("admin:"+second, "/models?policy="), "s3:DeleteObject")
	stop()
}
