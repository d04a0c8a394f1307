package procs

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// Receipt is the part of a write's response that drills and benchmarks check.
type Receipt struct {
	Path     string
	Size     int64  `json:"size_bytes"`
	Checksum string `json:"checksum_crc32c"`
	Tier     struct {
		Copies int `json:"copies_durable"`
	}
}

// Upload streams a file to the node. It calls open for each attempt.
func (n *Node) Upload(ctx context.Context, path string, size int64, open func() io.Reader) (r Receipt, err error) {
	body, err := n.transfer(ctx, http.MethodPut, path, size, open)
	if err != nil {
		return r, err
	}
	defer func() { _ = body.Close() }()
	err = json.NewDecoder(body).Decode(&r)
	return r, err
}

// Download streams a file from the node, and verifies it against its receipt.
func (n *Node) Download(ctx context.Context, r Receipt) error {
	body, err := n.transfer(ctx, http.MethodGet, r.Path, 0, func() io.Reader { return nil })
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }()
	sum := crc32.New(crc32.MakeTable(crc32.Castagnoli))
	// The buffer has at least one byte, because CopyBuffer panics on an empty one.
	size, err := io.CopyBuffer(sum, body, make([]byte, min(r.Size+1, 256<<10)))
	if err == nil && (size != r.Size || base64.StdEncoding.EncodeToString(sum.Sum(nil)) != r.Checksum) {
		err = errors.New("the content differs from the receipt")
	}
	if err != nil {
		return fmt.Errorf("GET %s of %s: %w", r.Path, n, err)
	}
	return nil
}

// transfer returns the body of a successful response. It retries only after backpressure: the code "overloaded" with
// Retry-After.
func (n *Node) transfer(
	ctx context.Context, method, path string, size int64, open func() io.Reader,
) (io.ReadCloser, error) {
	client := n.Client()
	for {
		req, err := http.NewRequestWithContext(ctx, method, n.URL()+"/files"+path, open())
		if err != nil {
			return nil, err
		}
		req.ContentLength = size
		resp, err := client.Do(req)
		if err != nil {
			return nil, err
		}
		if resp.StatusCode/100 == 2 {
			return resp.Body, nil
		}
		text, _ := io.ReadAll(io.LimitReader(resp.Body, 500)) // the status is reported in any case
		_ = resp.Body.Close()
		seconds, err := strconv.Atoi(resp.Header.Get("Retry-After"))
		if err != nil || !strings.Contains(string(text), `"overloaded"`) {
			return nil, fmt.Errorf("%s %s of %s: %s %s", method, path, n, resp.Status, text)
		}
		n.cluster.Rejected.Add(1)
		// If ctx ends, the next request returns its error.
		select {
		case <-ctx.Done():
		case <-time.After(time.Duration(seconds) * time.Second):
		}
	}
}

// WaitCopies waits until a tier 1 write through each node gets that many copies.
func (c *Cluster) WaitCopies(ctx context.Context, copies int) (err error) {
	for _, n := range c.Nodes {
		var r Receipt
		Until(Timeout, func() bool {
			// Paths below /models are in tier 1. Each attempt overwrites the same file.
			r, err = n.Upload(ctx, "/models/first", 1, func() io.Reader { return strings.NewReader("x") })
			return r.Tier.Copies == copies || ctx.Err() != nil
		})
		if r.Tier.Copies != copies {
			return errors.Join(fmt.Errorf("a write through %s got %d of %d copies", n, r.Tier.Copies, copies), err)
		}
	}
	return nil
}

// Term returns the master's term. Every election raises it.
func (c *Cluster) Term() (int, error) {
	var master struct{ Epoch string }
	if err := c.Soon(c.Nodes[0], "/cluster/master", &master); err != nil {
		return 0, err
	}
	// An epoch is written as generation.term.
	_, term, _ := strings.Cut(master.Epoch, ".")
	return strconv.Atoi(term)
}
