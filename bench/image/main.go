package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"tiercel/internal/loadgen"
	"tiercel/tools/procs"
)

var (
	binary = flag.String("binary", "./tiercel", "the binary to measure")
	nodes  = flag.Int("nodes", 3, "the number of nodes")
	mib    = flag.Int64("mib", 1024, "the size of the file in MiB")
	rounds = flag.Int("rounds", 9, "how often each is downloaded")
)

const directory, repository = "/models/llm", "/v2/models/llm"

func main() {
	flag.Parse()
	if err := run(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	dir, err := os.MkdirTemp("", "tiercel-image")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	size := *mib << 20
	c, err := procs.Start(procs.Options{
		Binary: *binary, Dir: dir, Nodes: *nodes, CapacityOf: func(int) int64 { return 12<<30 + 4*size },
	})
	if err != nil {
		return err
	}
	defer c.Kill()
	node := c.Nodes[0]
	if err := c.WaitCopies(ctx, min(*nodes, 3)); err != nil {
		return err
	}
	content := func() io.Reader { return loadgen.Content(1, size) }
	if _, err := node.Upload(ctx, directory+"/weights", size, content); err != nil {
		return err
	}
	if err := tiercel(node, "release", "publish", directory, "v1"); err != nil {
		return err
	}
	began := time.Now()
	if err := tiercel(node, "release", "show", directory, "--build-image"); err != nil {
		return err
	}
	fmt.Printf("the digests of %d MiB took %.1f s\n\n", *mib, time.Since(began).Seconds())
	layer, err := firstLayer(node)
	if err != nil {
		return err
	}
	return compare(node, node.URL()+"/files"+directory+"/weights?release=v1", layer)
}

func tiercel(node *procs.Node, args ...string) error {
	if out, err := node.Command(args...).CombinedOutput(); err != nil {
		return fmt.Errorf("tiercel %s: %w: %s", strings.Join(args, " "), err, out)
	}
	return nil
}

// firstLayer returns the URL of the first layer of the image.
func firstLayer(node *procs.Node) (string, error) {
	var document struct{ Manifests, Layers []struct{ Digest string } }
	decode := func(body io.Reader) error { return json.NewDecoder(body).Decode(&document) }
	base := node.Server() + repository
	if err := get(node, base+"/manifests/v1", decode); err != nil {
		return "", err
	}
	if err := get(node, base+"/manifests/"+document.Manifests[0].Digest, decode); err != nil {
		return "", err
	}
	return base + "/blobs/" + document.Layers[0].Digest, nil
}

func get(node *procs.Node, url string, read func(io.Reader) error) error {
	response, err := node.Access().Client().Get(url) //nolint:noctx // a benchmark needs no cancellation
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("GET %s: %s", url, response.Status)
	}
	return read(response.Body)
}

// compare downloads a file and its layer by turns.
func compare(node *procs.Node, urls ...string) error {
	var rates, growth [2][]float64
	var ratios []float64
	for round := range *rounds {
		for turn := range urls {
			which := (round + turn) % len(urls) // each round begins with the other one
			rate, grown, err := download(node, urls[which])
			if err != nil {
				return err
			}
			rates[which] = append(rates[which], rate)
			growth[which] = append(growth[which], grown)
		}
		ratios = append(ratios, rates[1][round]/rates[0][round])
	}
	fmt.Print("| download | median MB/s | most growth of the node's memory, MiB |\n|---|--:|--:|\n")
	for i, name := range []string{"file", "layer"} {
		fmt.Printf("| %s | %.0f | %.0f |\n", name, median(rates[i]), slices.Max(growth[i]))
	}
	fmt.Printf("\nlayer to file: %.2f (%.2f to %.2f)\n", median(ratios), slices.Min(ratios), slices.Max(ratios))
	return nil
}

// download returns its rate in MB/s, and by how many MiB the node's resident memory has peaked above that at its start.
func download(node *procs.Node, url string) (rate, grownMiB float64, err error) {
	proc := "/proc/" + strconv.Itoa(node.PID())
	const resetPeak = "5" // see proc_pid_clear_refs(5)
	if err := os.WriteFile(proc+"/clear_refs", []byte(resetPeak), 0o600); err != nil {
		return 0, 0, err
	}
	before, err := peakMiB(proc)
	if err != nil {
		return 0, 0, err
	}
	began := time.Now()
	if err := get(node, url, func(body io.Reader) error {
		n, err := io.Copy(io.Discard, body)
		rate = float64(n) / 1e6 / time.Since(began).Seconds()
		return err
	}); err != nil {
		return 0, 0, err
	}
	after, err := peakMiB(proc)
	return rate, after - before, err
}

func peakMiB(proc string) (float64, error) {
	status, err := os.ReadFile(proc + "/status")
	if err != nil {
		return 0, err
	}
	_, value, _ := strings.Cut(string(status), "VmHWM:")
	var kib float64
	_, err = fmt.Sscan(value, &kib)
	return kib / 1024, err
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }
