package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"tiercel/tools/procs"
)

// The Python programs of bench hub.
const (
	// Arguments: directory, files, bytes of each. Weights matter, because hf_xet compresses them.
	writeWeights = `
import numpy, os, sys
os.mkdir(sys.argv[1])
for i in range(int(sys.argv[2])):
    w = numpy.random.default_rng(i).standard_normal(int(sys.argv[3]) // 2, numpy.float32) * numpy.float32(0.02)
    (w.view(numpy.uint32) >> 16).astype(numpy.uint16).tofile(f"{sys.argv[1]}/model-{i}.safetensors")`
	// Argument: directory.
	pushModel = `
import huggingface_hub as hub, sys
hub.create_repo("acme/llm", exist_ok=True)
hub.upload_folder(repo_id="acme/llm", folder_path=sys.argv[1])`
	// Arguments: directory, files.
	writeDataset = `
import pathlib, sys
for i in range(int(sys.argv[2])):
    path = pathlib.Path(sys.argv[1], "train", f"{i // 1000:03}", f"{i:06}.txt")
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"{i}\n")`
	// Argument: files.
	loadDataset = `
import datasets, sys
rows = datasets.load_dataset("acme/many", split="train")
assert sorted(map(int, rows["text"])) == list(range(int(sys.argv[1])))`
)

// hubBench measures the Hugging Face libraries against a cluster.
type hubBench struct {
	rig
	size                                   byteSize
	nodes, megabits, shards, rounds, files int
	python                                 string
	spread                                 bool

	out io.Writer
}

func hubCommand(ctx context.Context, w io.Writer, arguments []string) error {
	b := &hubBench{out: w, size: 2 << 30}
	flags := b.flags("hub")
	flags.Var(&b.size, "size", "of the model, in bf16 weights")
	flags.IntVar(&b.shards, "shards", 4, "files of the model")
	flags.IntVar(&b.nodes, "nodes", 3, "of each cluster")
	flags.IntVar(&b.megabits, "rate", 0, "of each node's link in `Mbit/s` (needs root); 0: loopback")
	flags.IntVar(&b.rounds, "rounds", 3, "of the pushes; 0 skips them")
	flags.IntVar(&b.files, "files", 100_000, "of the dataset; 0 skips it")
	flags.BoolVar(&b.spread, "spread", false, "start the nodes with --hub-spread")
	flags.StringVar(&b.python, "python", "bin/ml/bin/python", "the Python `program` of 'make ml-env'")
	if err := parse(flags, arguments, "size", "shards", "nodes"); err != nil {
		return err
	}
	fmt.Fprintln(w, machine())
	return inDirectory(b.dataDir, func(dir string) (err error) {
		if b.rounds > 0 {
			err = b.pushes(ctx, filepath.Join(dir, "llm"))
		}
		if b.files > 0 && err == nil {
			err = b.dataset(ctx, filepath.Join(dir, "many"))
		}
		return err
	})
}

func (b *hubBench) script(source string, arguments ...any) []string {
	command := []string{b.python, "-c", source}
	for _, a := range arguments {
		command = append(command, fmt.Sprint(a))
	}
	return command
}

// pushes uploads one model in each way, by turns.
func (b *hubBench) pushes(ctx context.Context, model string) error {
	if err := runClient(ctx, b.script(writeWeights, model, b.shards, int(b.size)/b.shards)); err != nil {
		return err
	}
	put := []string{b.binary, "put", model, "/models/acme/llm", "--release", "v1"}
	xet := append([]string{"env", "HF_HUB_DISABLE_XET=0"}, b.script(pushModel, model)...)
	lfs := append([]string{"env", "HF_HUB_DISABLE_XET=1"}, b.script(pushModel, model)...)
	ways := []struct {
		name                      string
		commands                  [][]string
		seconds, cpu, ratio, peak []float64
	}{
		{name: "`put --release`", commands: [][]string{put}},
		{name: "push by Xet", commands: [][]string{xet}},
		{name: "push by LFS", commands: [][]string{lfs}},
		{name: "unchanged after `put`, by Xet", commands: [][]string{put, xet}},
		{name: "unchanged after `put`, by LFS", commands: [][]string{put, lfs}},
	}
	for round := range b.rounds {
		for i := range ways {
			w := &ways[i]
			cost, err := b.measure(ctx, w.commands...)
			if err != nil {
				return fmt.Errorf("%s: %w", w.name, err)
			}
			w.seconds = append(w.seconds, cost.seconds)
			w.cpu = append(w.cpu, cost.cpu)
			w.ratio = append(w.ratio, cost.cpu/ways[0].cpu[round])
			w.peak = append(w.peak, cost.peakMiB)
		}
	}
	fmt.Fprintf(b.out, "| %s, nodes: %d | s | servers' CPU, s | ratio | entry node's peak, MiB |\n"+
		"|---|--:|--:|--:|--:|\n", sizeName(int64(b.size)), b.nodes)
	for _, w := range ways {
		fmt.Fprintf(b.out, "| %s | %.1f | %.1f | %.2f | %.0f |\n",
			w.name, median(w.seconds), median(w.cpu), median(w.ratio), median(w.peak))
	}
	return nil
}

// dataset loads a release of many files by name, and checks every row.
func (b *hubBench) dataset(ctx context.Context, dir string) error {
	cost, err := b.measure(ctx, b.script(writeDataset, dir, b.files),
		[]string{b.binary, "put", dir, "/datasets/acme/many", "--release", "v1"}, b.script(loadDataset, b.files))
	if err == nil {
		fmt.Fprintf(b.out, "\nload_dataset of %d files: %.0f s; servers' CPU %.0f s; entry node's peak %.0f MiB\n",
			b.files, cost.seconds, cost.cpu, cost.peakMiB)
	}
	return err
}

type clientCost struct{ seconds, cpu, peakMiB float64 }

// measure runs commands against a new cluster with an empty client cache, and returns the cost of the last one.
func (b *hubBench) measure(ctx context.Context, commands ...[]string) (cost clientCost, err error) {
	opt := procs.Options{Binary: b.binary, Nodes: b.nodes}
	if b.spread {
		opt.Args = []string{"--hub-spread"}
	}
	// Without a limit, client stays nil, and its Do runs the commands on this machine's own network.
	var client *procs.Host
	if b.megabits > 0 {
		if opt.Network, err = procs.NewNetwork(b.nodes, procs.Path{}); err != nil {
			return cost, err
		}
		defer opt.Network.Close()
		client = opt.Network.Client
		err = opt.Network.Limit(b.megabits)
		if err != nil {
			return cost, err
		}
	}
	err = inDirectory(b.dataDir, func(dir string) error {
		opt.Dir = dir
		cluster, err := startCluster(opt)
		if err != nil {
			return err
		}
		defer cluster.Kill()
		if err := cluster.WaitCopies(ctx, min(b.nodes, fullCopies)); err != nil {
			return err
		}
		url := cluster.Nodes[0].Server()
		entry := process{cluster.Nodes[0].PID()}
		for _, command := range commands {
			entry.resetPeak()
			began := time.Now()
			cpu := cpuOf(cluster)
			err := client.Do(func() error {
				// A command is either Tiercel's CLI or a Python program, so it gets the settings of both.
				return runClient(ctx, command, "TIERCEL_SERVER="+url, "HF_ENDPOINT="+url+"/hub",
					"HF_HOME="+filepath.Join(dir, "hf"), "HF_HUB_DISABLE_PROGRESS_BARS=1",
					"HF_DATASETS_DISABLE_PROGRESS_BARS=1", "HF_UPDATE_DOWNLOAD_COUNTS=0")
			})
			peak, unknown := entry.memory("VmHWM")
			if err = cmp.Or(err, unknown); err != nil {
				return err
			}
			seconds := time.Since(began).Seconds()
			cost = clientCost{seconds, (cpuWhenIdle(cluster) - cpu).Seconds(), float64(peak >> 20)}
		}
		return nil
	})
	return cost, err
}

// cpuWhenIdle is cpuOf after the work that follows an upload, such as the verification of a full volume. A slower
// client would otherwise be charged for more of it. It waits for at most a minute.
func cpuWhenIdle(c *procs.Cluster) time.Duration {
	const idleEach = 30 * time.Millisecond // in a second
	used := cpuOf(c)
	for range 60 {
		time.Sleep(time.Second)
		before := used
		if used = cpuOf(c); used-before < idleEach*time.Duration(len(c.Nodes)) {
			break
		}
	}
	return used
}

func runClient(ctx context.Context, command []string, env ...string) error {
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Env = append(os.Environ(), env...)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", command[0], err, out[max(0, len(out)-2000):])
	}
	return nil
}
