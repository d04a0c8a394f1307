package test

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
)

// patience bounds the wait for what must come, on a slow machine.
const patience = 3 * time.Minute

// cluster runs the pods of a release as Kubernetes would: each in a root directory with only the program and its
// volumes, as the user of its security context.
type cluster struct {
	*release
	t       *testing.T
	dir     string
	secrets secrets
	network *network
	service *service
	pods    []*pod // of the stateful set
}

type pod struct {
	name, root string
	spec       *core.PodSpec
	ip         netip.Addr
	cmd        *exec.Cmd
	ended      chan struct{}
}

func newCluster(t *testing.T, values string) *cluster {
	syscall.Umask(0o022)
	c := &cluster{release: render(t, values), t: t, dir: t.TempDir(), network: newNetwork(t)}
	c.secrets = makeSecrets(t, c.release)
	c.pods, c.service = make([]*pod, *c.set.Spec.Replicas), newService(c.secrets)
	shell(t, "mount -t tmpfs none %s; install -m 755 %s %[1]s/program", c.dir, program)
	t.Cleanup(func() {
		for _, name := range must(filepath.Glob(c.dir + "/*.log")) {
			if text := must(os.ReadFile(name)); t.Failed() {
				t.Logf("--- %s\n%s", filepath.Base(name), text[max(0, len(text)-8000):])
			}
		}
		shell(t, "umount -l %s", c.dir)
	})
	for i := range c.pods {
		c.provision(i)
	}
	return c
}

func (c *cluster) podName(i int) string { return fmt.Sprintf("%s-%d", c.set.Name, i) }

func (c *cluster) dnsName(i int) string {
	return fmt.Sprintf("%s.%s.%s.svc.cluster.local.", c.podName(i), c.set.Spec.ServiceName, c.set.Namespace)
}

// volume returns where the claim of a pod is mounted.
func (c *cluster) volume(i int) string {
	return filepath.Join(c.dir, c.podName(i), c.set.Spec.Template.Spec.Containers[0].VolumeMounts[0].MountPath)
}

// provision gives a pod an empty volume.
func (c *cluster) provision(i int) {
	shell(c.t, "mkdir -p %s; mount -t tmpfs -o size=%d,gid=%d,mode=2775 none %[1]s", c.volume(i),
		c.set.Spec.VolumeClaimTemplates[0].Spec.Resources.Requests.Storage().Value(),
		*c.set.Spec.Template.Spec.SecurityContext.FSGroup)
}

// run starts a pod with a new address.
func (c *cluster) run(name string, spec *core.PodSpec) *pod {
	p := &pod{name: name, root: filepath.Join(c.dir, name), spec: spec, ended: make(chan struct{})}
	p.ip = c.network.attach()
	user := spec.SecurityContext
	for file, mode := range c.secrets.mount(c.t, spec, p.root) {
		require.NoError(c.t, os.Chown(file, 0, int(*user.FSGroup)))
		require.NoError(c.t, os.Chmod(file, mode|0o440))
	}
	shell(c.t, "cd %s; ln -f ../program tiercel; echo nameserver %s > etc/resolv.conf", p.root, nameServer)
	args, env := c.secrets.commandLine(c.t, &spec.Containers[0], name, "zone-of-"+name)
	p.cmd = exec.Command("ip", append([]string{
		"netns", "exec", p.ip.String(), must(exec.LookPath("chroot")), fmt.Sprintf("--groups=%d", *user.FSGroup),
		fmt.Sprintf("--userspec=%d:%d", *user.RunAsUser, *user.RunAsGroup), p.root, "/tiercel",
	}, args...)...)
	log := must(os.OpenFile(p.root+".log", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600))
	defer log.Close()
	p.cmd.Env, p.cmd.Stdout, p.cmd.Stderr = env, log, log
	require.NoError(c.t, p.cmd.Start())
	go func() {
		p.cmd.Wait()
		close(p.ended)
	}()
	c.t.Cleanup(p.kill)
	return p
}

func (p *pod) kill() {
	p.cmd.Process.Kill()
	<-p.ended
}

func (p *pod) log() string { return string(must(os.ReadFile(p.root + ".log"))) }

func (p *pod) address(port string) string { return fmt.Sprintf("%s:%d", p.ip, portOf(p.spec, port)) }

// succeeds waits until a pod has ended with status 0, and returns its log.
func (c *cluster) succeeds(p *pod) string {
	c.t.Helper()
	select {
	case <-p.ended:
	case <-time.After(patience):
		c.t.Fatalf("%s does not end", p.name)
	}
	require.Zero(c.t, p.cmd.ProcessState.ExitCode(), p.name)
	c.network.detach(p.ip)
	return p.log()
}

// until waits until the text that look returns contains want.
func (c *cluster) until(want string, look func() string) {
	c.t.Helper()
	for deadline := time.Now().Add(patience); ; <-time.After(100 * time.Millisecond) {
		got := look()
		if strings.Contains(got, want) {
			return
		}
		require.True(c.t, time.Now().Before(deadline), "waited for %q; the last was %q", want, got)
	}
}

// answer returns the status and the body of a response, or the error.
func answer(resp *http.Response, err error) string {
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	return resp.Status + " " + string(body)
}

// awaitProbe repeats a probe as the kubelet sends it, without a token and without checking the certificate.
func (c *cluster) awaitProbe(p *pod, probe *core.Probe, want string) {
	c.t.Helper()
	get, client := probe.HTTPGet, http.Client{
		Timeout:   time.Duration(probe.TimeoutSeconds) * time.Second,
		Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}},
	}
	c.until(want, func() string {
		select {
		case <-p.ended:
			c.t.Fatalf("%s has ended", p.name)
		default:
		}
		return answer(client.Get(fmt.Sprintf("%s://%s%s", get.Scheme, p.address(get.Port.StrVal), get.Path)))
	})
}

func (c *cluster) container() *core.Container { return &c.set.Spec.Template.Spec.Containers[0] }

// start starts pods of the stateful set. DNS is late: a name gets its new address only when the process answers.
func (c *cluster) start(ordinals ...int) {
	require.Equal(c.t, apps.ParallelPodManagement, c.set.Spec.PodManagementPolicy, "one pod alone is never ready")
	headless := c.services[c.set.Spec.ServiceName]
	require.True(c.t, headless.Spec.PublishNotReadyAddresses, "pods would get no names")
	for _, i := range ordinals {
		c.pods[i] = c.run(c.podName(i), &c.set.Spec.Template.Spec)
	}
	for _, i := range ordinals {
		p := c.pods[i]
		c.awaitProbe(p, c.container().LivenessProbe, "200 OK")
		c.network.names.Store(c.dnsName(i), p.ip)
	}
}

// awaitReady waits for the probes of pods, and adds them to the service.
func (c *cluster) awaitReady(ordinals ...int) {
	for _, i := range ordinals {
		c.awaitProbe(c.pods[i], c.container().StartupProbe, "200 OK")
		c.awaitProbe(c.pods[i], c.container().ReadinessProbe, "200 OK")
		c.service.add(c.pods[i].address("https"))
	}
}

// terminate deletes a pod. Clients keep the connections that they have to it. The name of pod 1 keeps its old
// address, as in a DNS cache; the other names vanish.
func (c *cluster) terminate(i int) {
	c.service.remove(c.pods[i].address("https"))
	require.NoError(c.t, c.pods[i].cmd.Process.Signal(syscall.SIGTERM))
	if i != 1 {
		c.network.names.Delete(c.dnsName(i))
	}
	c.succeeds(c.pods[i])
}

// crash ends pods as a power loss of their machines would: their peers are told nothing.
func (c *cluster) crash(ordinals ...int) {
	for _, i := range ordinals {
		c.service.remove(c.pods[i].address("https"))
		c.network.detach(c.pods[i].ip)
		c.pods[i].kill()
	}
}
