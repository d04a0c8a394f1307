//go:build upgrade

package drill

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/tools/procs"
)

// protocol writes and reads numbered files through one interface. Each call may be repeated on another node.
type protocol struct {
	name   string
	bytes  func(number int) int
	write  func(ctx context.Context, n *procs.Node, number int, content []byte) error
	read   func(ctx context.Context, n *procs.Node, number int) ([]byte, error)
	remove func(ctx context.Context, n *procs.Node, number int) error // nil: all files stay

	done atomic.Int64 // files that were written and read back
	kept []int
}

// clients use S3, the hub and erasure coding while nodes change their programs. Each file is read back through a random
// node, so each program must serve what the other one has written.
type clients struct {
	t         *testing.T
	cluster   *procs.Cluster
	name      string // keeps the files of linked clusters apart
	protocols []*protocol
	coded     atomic.Int64 // writes whose receipt names the erasure scheme
	stop      func()
}

// pauseBetweenFiles leaves most of the processor to the load of small writes, which drives the comparison of hashes.
const pauseBetweenFiles = 200 * time.Millisecond

func startClients(t *testing.T, cluster *procs.Cluster, name string) *clients {
	c := &clients{t: t, cluster: cluster, name: name}
	c.protocols = []*protocol{c.objects(), c.commits(), c.codedFiles()}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	for _, p := range c.protocols {
		running.Go(func() { c.run(ctx, p) })
	}
	c.stop = func() { cancel(); running.Wait() }
	t.Cleanup(c.stop)
	return c
}

func (c *clients) content(p *protocol, number int) []byte {
	content := make([]byte, p.bytes(number))
	var seed [32]byte
	copy(seed[:], fmt.Sprint(number, c.name, p.name))
	_, _ = rand.NewChaCha8(seed).Read(content) // never fails
	return content
}

func (c *clients) run(stopped context.Context, p *protocol) {
	ctx := context.WithoutCancel(stopped)
	for number := 0; stopped.Err() == nil && !c.t.Failed(); number++ {
		c.onAnyNode(p, number, func(n *procs.Node) error { return p.write(ctx, n, number, c.content(p, number)) })
		c.onAnyNode(p, number, func(n *procs.Node) error { return c.check(ctx, p, n, number) })
		if p.remove != nil && number%3 != 0 { // deletions keep compaction busy
			c.onAnyNode(p, number, func(n *procs.Node) error { return p.remove(ctx, n, number) })
		} else {
			p.kept = append(p.kept, number)
		}
		p.done.Add(1)
		select {
		case <-stopped.Done():
		case <-time.After(pauseBetweenFiles):
		}
	}
}

func (c *clients) check(ctx context.Context, p *protocol, n *procs.Node, number int) error {
	got, err := p.read(ctx, n, number)
	if err == nil && !bytes.Equal(got, c.content(p, number)) {
		return permanentError{fmt.Errorf("%d bytes differ from what was written", len(got))}
	}
	return err
}

// permanentError is an error that a restart does not explain.
type permanentError struct{ error }

// onAnyNode repeats a call on random nodes while they are unreachable or unavailable. Any other error fails the test.
func (c *clients) onAnyNode(p *protocol, number int, call func(*procs.Node) error) {
	var n *procs.Node
	var err error
	procs.Until(procs.Timeout, func() bool {
		n = c.cluster.Nodes[rand.IntN(len(c.cluster.Nodes))]
		err = call(n)
		_, final := errors.AsType[permanentError](err)
		return err == nil || final || c.t.Failed()
	})
	assert.NoError(c.t, err, "%s: file %d through %s", p.name, number, n)
}

// await waits until each protocol has written and read some more files, and until a write was coded. While a node is
// down, writes may fall back to replicas.
func (c *clients) await() {
	c.t.Helper()
	before := c.coded.Load()
	require.True(c.t, procs.Until(procs.Timeout, func() bool { return c.coded.Load() > before || c.t.Failed() }),
		"no write is coded\n%s", c.cluster.Logs(30))
	for _, p := range c.protocols {
		goal := p.done.Load() + 4
		progress := procs.Until(5*procs.Timeout, func() bool { return p.done.Load() >= goal || c.t.Failed() })
		require.True(c.t, progress && !c.t.Failed(), "%s\n%s", p.name, c.cluster.Logs(30))
	}
}

// verify stops the clients, and reads all files that they have kept, through each node in turn.
func (c *clients) verify() {
	c.stop()
	for _, p := range c.protocols {
		for i, number := range p.kept {
			n := c.cluster.Nodes[i%len(c.cluster.Nodes)]
			c.onAnyNode(p, number, func(*procs.Node) error { return c.check(c.t.Context(), p, n, number) })
		}
		c.t.Logf("%s: %d files were written, and %d verified at the end", p.name, p.done.Load(), len(p.kept))
	}
}

// Do sends a request of any protocol. An answer other than success and 503 is a permanentError.
func (c *clients) Do(req *http.Request) (*http.Response, error) {
	resp, err := c.cluster.Access().Client().Do(req) // it leaves the signature of an S3 request alone
	if err != nil {
		return nil, err
	}
	body, err := io.ReadAll(resp.Body)
	_ = resp.Body.Close()
	resp.Body = io.NopCloser(bytes.NewReader(body))
	repeated := resp.StatusCode == http.StatusNotFound && req.Method == http.MethodDelete // an attempt has succeeded
	if err != nil || resp.StatusCode < 300 || repeated {
		return resp, err
	}
	err = fmt.Errorf("%s %s: %s: %.500s", req.Method, req.URL.Path, resp.Status, body)
	if resp.StatusCode != http.StatusServiceUnavailable {
		err = permanentError{err}
	}
	return nil, err
}

func (c *clients) send(ctx context.Context, method, url, contentType string, body []byte) ([]byte, error) {
	req, _ := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body)) // the URL is valid
	if contentType != "" {
		req.Header.Set("Content-Type", contentType)
	}
	resp, err := c.Do(req)
	if err != nil {
		return nil, err
	}
	return io.ReadAll(resp.Body)
}

// objects uses S3 on a versioned bucket. Every eighth object is uploaded in two parts.
func (c *clients) objects() *protocol {
	const partBytes = 5 << 20
	bucket := new("datasets-" + c.name)
	key := func(number int) *string { return new(fmt.Sprint("shards/", number)) }
	through := func(n *procs.Node) *s3.Client {
		return s3.New(s3Client(s3Of(n)).Options(), func(o *s3.Options) {
			o.HTTPClient, o.Retryer = c, aws.NopRetryer{}
		})
	}
	first := s3Client(s3Of(c.cluster.Nodes[0]))
	_, err := first.CreateBucket(c.t.Context(), &s3.CreateBucketInput{Bucket: bucket})
	require.NoError(c.t, err)
	_, err = first.PutBucketVersioning(c.t.Context(), &s3.PutBucketVersioningInput{
		Bucket: bucket, VersioningConfiguration: &types.VersioningConfiguration{Status: "Enabled"},
	})
	require.NoError(c.t, err)
	return &protocol{
		name: "S3",
		bytes: func(number int) int {
			if number%8 == 3 {
				return partBytes + 1000
			}
			return 100_000
		},
		write: func(ctx context.Context, n *procs.Node, number int, content []byte) error {
			if len(content) > partBytes {
				parts := slices.Collect(slices.Chunk(content, partBytes))
				return putInParts(ctx, through(n), bucket, key(number), parts)
			}
			_, err := through(n).PutObject(ctx,
				&s3.PutObjectInput{Bucket: bucket, Key: key(number), Body: bytes.NewReader(content)})
			return err
		},
		read: func(ctx context.Context, n *procs.Node, number int) ([]byte, error) {
			got, err := through(n).GetObject(ctx, &s3.GetObjectInput{Bucket: bucket, Key: key(number)})
			if err != nil {
				return nil, err
			}
			return io.ReadAll(got.Body)
		},
		remove: func(ctx context.Context, n *procs.Node, number int) error {
			_, err := through(n).DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: bucket, Key: key(number)})
			return err
		},
	}
}

func putInParts(ctx context.Context, c *s3.Client, bucket, key *string, parts [][]byte) error {
	u, err := c.CreateMultipartUpload(ctx, &s3.CreateMultipartUploadInput{Bucket: bucket, Key: key})
	if err != nil {
		return err
	}
	stored := &types.CompletedMultipartUpload{}
	for i, content := range parts {
		number := new(int32(i + 1))
		part, err := c.UploadPart(ctx, &s3.UploadPartInput{
			Bucket: bucket, Key: key, UploadId: u.UploadId, PartNumber: number, Body: bytes.NewReader(content),
		})
		if err != nil {
			return err
		}
		stored.Parts = append(stored.Parts, types.CompletedPart{PartNumber: number, ETag: part.ETag})
	}
	_, err = c.CompleteMultipartUpload(ctx,
		&s3.CompleteMultipartUploadInput{Bucket: bucket, Key: key, UploadId: u.UploadId, MultipartUpload: stored})
	return err
}

// commits pushes to a repository of the hub. Each commit replaces the weights, and is read by its id.
func (c *clients) commits() *protocol {
	repository := c.name + "/llm"
	var ids sync.Map // of commits, by number
	_, err := c.send(c.t.Context(), http.MethodPost, c.cluster.Nodes[0].Server()+"/hub/api/repos/create",
		"application/json", fmt.Appendf(nil, `{"organization":%q,"name":"llm"}`, c.name))
	require.NoError(c.t, err)
	return &protocol{
		name:  "hub",
		bytes: func(int) int { return 50_000 },
		write: func(ctx context.Context, n *procs.Node, number int, content []byte) error {
			lines := fmt.Appendf(nil, `{"key":"header","value":{"summary":"Step %d"}}
				{"key":"file","value":{"path":"weights","encoding":"base64","content":%q}}`,
				number, base64.StdEncoding.EncodeToString(content))
			answer, err := c.send(ctx, http.MethodPost, n.Server()+"/hub/api/models/"+repository+"/commit/main",
				"application/x-ndjson", lines)
			var commit struct{ CommitOid string }
			if err == nil {
				err = json.Unmarshal(answer, &commit)
			}
			ids.Store(number, commit.CommitOid)
			return err
		},
		read: func(ctx context.Context, n *procs.Node, number int) ([]byte, error) {
			id, _ := ids.Load(number)
			return c.send(ctx, http.MethodGet, fmt.Sprint(n.Server(), "/hub/", repository, "/resolve/", id, "/weights"),
				"", nil)
		},
	}
}

// codedFiles writes through the REST API below a rule with erasure coding.
func (c *clients) codedFiles() *protocol {
	prefix := "/models/coded-" + c.name + "/"
	url := func(n *procs.Node, number int) string { return fmt.Sprint(n.URL(), "/files", prefix, number) }
	var err error
	require.True(c.t, procs.Until(procs.Timeout, func() bool { // until the master knows all disks
		_, err = c.send(c.t.Context(), http.MethodPut, c.cluster.Nodes[0].URL()+"/encoding", "application/json",
			fmt.Appendf(nil, `{"prefix":%q,"erasure":"4+2","per_host":2}`, prefix))
		return err == nil
	}), "%v", &err)
	return &protocol{
		name:  "coded",
		bytes: func(int) int { return 1<<20 + 1 },
		write: func(ctx context.Context, n *procs.Node, number int, content []byte) error {
			receipt, err := c.send(ctx, http.MethodPut, url(n, number), "", content)
			if strings.Contains(string(receipt), `"erasure":"4+2"`) {
				c.coded.Add(1)
			}
			return err
		},
		read: func(ctx context.Context, n *procs.Node, number int) ([]byte, error) {
			return c.send(ctx, http.MethodGet, url(n, number), "", nil)
		},
		remove: func(ctx context.Context, n *procs.Node, number int) error {
			_, err := c.send(ctx, http.MethodDelete, url(n, number), "", nil)
			return err
		},
	}
}
