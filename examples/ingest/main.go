package main

import (
	"context"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	tiercel "tiercel/clients/go"
)

const (
	dimensions = 1024             // float32: 4 KiB a vector
	folder     = "/vectors/demo/" // tier 2: durable on the primary before the answer
)

func main() {
	server := flag.String("server", "http://127.0.0.1:8880", "address of a node")
	vectors := flag.Int64("n", 20_000, "vectors to store")
	workers := flag.Int("workers", 64, "connections")
	batch := flag.Int("batch", 1, "vectors in one request")
	flag.Parse()

	c, err := tiercel.New(tiercel.Options{Server: *server, Conns: *workers})
	if err != nil {
		log.Fatal(tiercel.Message(err))
	}
	defer c.Close()
	begin := time.Now()
	if *batch > 1 {
		err = inBatches(context.Background(), c, *vectors, *workers, *batch)
	} else {
		err = oneByOne(context.Background(), c, *vectors, *workers)
	}
	if err != nil {
		log.Fatal(err)
	}
	elapsed := time.Since(begin)
	fmt.Printf("%d vectors in %v, %.0f/s\n", *vectors, elapsed.Round(time.Millisecond),
		float64(*vectors)/elapsed.Seconds())
}

// inBatches stores the vectors with few requests.
func inBatches(ctx context.Context, c *tiercel.Client, vectors int64, workers, batch int) error {
	w := c.Writer(ctx, tiercel.WriterOptions{Prefix: folder, Connections: workers, BatchFiles: batch})
	for n := range vectors {
		if err := w.Add(name(n), vector(n)); err != nil {
			break // the writer has given up; Close says why
		}
	}
	return w.Close()
}

// oneByOne stores each vector with a separate request.
func oneByOne(ctx context.Context, c *tiercel.Client, vectors int64, workers int) error {
	var next atomic.Int64
	var all sync.WaitGroup
	failed := make([]error, workers)
	for i := range workers {
		all.Go(func() {
			for n := next.Add(1) - 1; n < vectors && failed[i] == nil; n = next.Add(1) - 1 {
				_, failed[i] = c.Put(ctx, folder+name(n), tiercel.BytesSource(vector(n)), tiercel.PutOptions{})
			}
		})
	}
	all.Wait()
	return errors.Join(failed...)
}

func name(n int64) string { return fmt.Sprintf("%08d.f32", n) }

func vector(n int64) []byte {
	r := rand.New(rand.NewPCG(uint64(n), 1))
	b := make([]byte, 0, 4*dimensions)
	for range dimensions {
		b = binary.LittleEndian.AppendUint32(b, r.Uint32())
	}
	return b
}
