package main

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"tiercel/tools/procs"
)

const costBucket = "/models"

// costStore is Tiercel or a peer, with a server on each host.
type costStore struct {
	name    string
	cluster *procs.Cluster // nil for a peer
	conns   []*conn        // to the S3 port of each server
	pids    []int
	kills   []func()
	files   uint64 // written so far
}

func (s *costStore) stop() {
	for _, kill := range s.kills {
		kill()
	}
}

// clients returns n new connections. They go to the servers in turn, beginning with the one of this index.
func (s *costStore) clients(first, n int) (conns []*conn) {
	for i := range n {
		like := s.conns[(first+i)%len(s.conns)]
		c := newConn(like.addr, like.timeout)
		c.tls = like.tls
		c.dial = like.dial
		c.signer = &s3Signer{secret: like.signer.secret}
		conns = append(conns, c)
	}
	return conns
}

// resident returns the memory of the servers, in bytes.
func (s *costStore) resident() (sum int64) {
	for _, pid := range s.pids { // requests fail if one has exited
		bytes, _ := (&process{pid: pid}).memory("VmRSS")
		sum += bytes
	}
	return sum
}

// counters returns the processor time of the servers, and the bytes for which the kernel has charged them as written.
func (s *costStore) counters() (cpu time.Duration, charged int64) {
	for _, pid := range s.pids { // requests fail if one has exited
		used, _ := (&process{pid: pid}).cpu()
		text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
		cpu += used
		charged += int64(numberAfter(text, "\nwrite_bytes:"))
	}
	return cpu, charged
}

// chargedTo returns the sum of the charged bytes of stores.
func chargedTo(stores ...*costStore) (sum int64) {
	for _, s := range stores {
		_, charged := s.counters()
		sum += charged
	}
	return sum
}

// numberAfter returns the number that follows a label in text, or 0.
func numberAfter(text []byte, label string) (n float64) {
	_, rest, _ := strings.Cut(string(text), label)
	_, _ = fmt.Sscan(rest, &n)
	return n
}

// issueCertificates creates a CA and certificates in the layouts of all stores, and makes the clients trust them.
func (b *costBench) issueCertificates(nodes int) error {
	names := "localhost"
	for _, h := range b.network.Hosts {
		names += "," + h.IP
	}
	// Tiercel's nodes use n1 and up. All servers of the other stores share n0, which MinIO expects as public.crt and
	// private.key.
	script := fmt.Sprintf(`"$0" certs init-ca --dir "$1"
		for n in $(seq 0 %d); do "$0" certs node n$n --dir "$1" --names %s; done
		cd "$1"; mkdir CAs; cp ca.crt CAs; cp n0.crt public.crt; cp n0.key private.key`, nodes, names)
	if out, err := exec.CommandContext(b.ctx, "sh", "-ec", script, b.binary, b.cert("")).CombinedOutput(); err != nil {
		return fmt.Errorf("issue certificates: %w: %s", err, out)
	}
	ca, err := os.ReadFile(b.cert("ca.crt"))
	b.tls = &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "localhost", MinVersion: tls.VersionTLS13}
	b.tls.RootCAs.AppendCertsFromPEM(ca)
	return err
}

func (b *costBench) cert(name string) string { return filepath.Join(b.dir, "certs", name) }

// connect creates the connections to a port of all hosts. They dial with their first request.
func (b *costBench) connect(s *costStore, port, secret string) {
	for _, h := range b.network.Hosts {
		c := b.newConn(net.JoinHostPort(h.IP, port))
		c.signer = &s3Signer{secret: secret}
		s.conns = append(s.conns, c)
		s.kills = append(s.kills, c.close)
	}
}

func (b *costBench) newConn(addr string) *conn {
	c := newConn(addr, time.Hour)
	c.tls = b.tls
	c.dial = b.network.Client.Dial
	return c
}

func (b *costBench) startTiercel(s *costStore, part costPart) (err error) {
	// An empty secret makes the signer use the fixed key of a node without tokens.
	b.connect(s, s3Port, "")
	s.cluster, err = startCluster(procs.Options{
		Binary: b.binary, Dir: b.dir, Nodes: part.nodes, TLS: b.tls, Network: b.network,
		ArgsOf: func(n int) []string {
			args := []string{"--s3", s.conns[n-1].addr}
			if part.twoDisks {
				for _, path := range diskPaths(b.dir, n, 2) {
					_ = os.Mkdir(path, 0o755) // the server reports a missing directory
					args = append(args, "--disk", path)
				}
			}
			if name := b.cert(fmt.Sprint("n", n)); b.tls != nil {
				args = append(args, "--tls-ca", b.cert("ca.crt"), "--tls-cert", name+".crt", "--tls-key", name+".key")
			}
			return args
		},
	})
	if err != nil {
		return err
	}
	for _, n := range s.cluster.Nodes {
		s.pids = append(s.pids, n.PID())
		s.kills = append(s.kills, n.Kill)
	}
	if part.rule != "" {
		err = setEncoding(s.cluster, costBucket+"/", part.rule)
	}
	return errors.Join(err, s.awaitWrites())
}

func (b *costBench) startMinIO(s *costStore, part costPart) error {
	nodes := part.nodes
	b.connect(s, minioPort, minioSecret)
	args := []string{"server", "--certs-dir", b.cert("")}
	scheme := "http"
	if b.tls != nil {
		scheme = "https"
	}
	for i, c := range s.conns {
		drive := fmt.Sprint(b.dir, "/minio/", i)
		if nodes > 1 {
			drive = scheme + "://" + c.addr + drive
		}
		if args = append(args, drive); part.twoDisks {
			args = append(args, drive+"b")
		}
	}
	for i, c := range s.conns {
		cmd := minioCommand(b.ctx, b.minio, b.dir, append(args, "--address", c.addr))
		if nodes == 1 {
			// One disk has no parity. This overrides the default of minioCommand.
			cmd.Env = append(cmd.Env, "MINIO_STORAGE_CLASS_STANDARD=EC:0")
		}
		if err := s.launch(b.network.Hosts[i], cmd); err != nil {
			return err
		}
	}
	return s.awaitWrites()
}

func (s *costStore) launch(h *procs.Host, cmd *exec.Cmd) error {
	return h.Do(func() error {
		p, err := procs.Launch(cmd)
		if err == nil {
			s.pids = append(s.pids, p.PID())
			s.kills = append(s.kills, p.Kill)
		}
		return err
	})
}

// startWeed starts all of SeaweedFS in one process. Version 4.18 never syncs what it stores over S3, whatever its
// configuration says. So its files inherit the attribute that makes each write synchronous.
func (b *costBench) startWeed(s *costStore) error {
	b.connect(s, "8333", minioSecret)
	dir := filepath.Join(b.dir, "weed")
	script := `mkdir "$0"; chattr +S "$0"`
	if out, err := exec.CommandContext(b.ctx, "sh", "-ec", script, dir).CombinedOutput(); err != nil {
		return fmt.Errorf("make the writes of SeaweedFS synchronous: %w: %s", err, out)
	}
	cmd := exec.CommandContext(b.ctx, b.weed, "-logtostderr", "server", "-dir="+dir, "-ip=127.0.0.1", "-s3",
		"-s3.ip.bind="+b.network.Hosts[0].IP, "-volume.max=100", "-master.peers=none", "-master.telemetry=false")
	cmd.Env = []string{"HOME=" + dir, "AWS_ACCESS_KEY_ID=tiercel", "AWS_SECRET_ACCESS_KEY=" + minioSecret}
	if b.tls != nil {
		cmd.Args = append(cmd.Args, "-s3.cert.file="+b.cert("n0.crt"), "-s3.key.file="+b.cert("n0.key"))
	}
	if err := s.launch(b.network.Hosts[0], cmd); err != nil {
		return err
	}
	return s.awaitWrites()
}

// awaitWrites creates the bucket, and stores the file "first" through each server.
func (s *costStore) awaitWrites() error {
	for _, c := range s.conns {
		var code string
		if !procs.Until(procs.Timeout, func() bool {
			_, _ = c.do(request{method: "PUT", path: costBucket}) // it may exist
			a, err := c.do(request{method: "PUT", path: costBucket + "/first", body: []byte("x")})
			code = failure(a, err, 200)
			return code == ""
		}) {
			return fmt.Errorf("%s stores nothing: %s", c.addr, code)
		}
		c.close() // a server may close an idle connection
	}
	return nil
}
