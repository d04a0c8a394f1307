package tiercel_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log"
	"maps"

	tiercel "tiercel/clients/go"
	"tiercel/clients/go/clienttest"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

// address is that of a node, such as http://127.0.0.1:8880.
var address = clienttest.Start().URL

// buffer keeps a download in memory.
type buffer struct{ bytes.Buffer }

// Restart implements tiercel.Sink.
func (b *buffer) Restart() error { b.Reset(); return nil }

func Example() {
	ctx := context.Background()
	c, err := tiercel.New(tiercel.Options{Server: address})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	receipt, err := c.Put(ctx, "/notes/hello.txt", tiercel.BytesSource([]byte("hello")),
		tiercel.PutOptions{Tier: model.TierCritical})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("stored", receipt.SizeBytes, "bytes in tier", receipt.Tier.Achieved)

	var content buffer
	if _, err := c.Get(ctx, "/notes/hello.txt", &content, tiercel.Resume{}, nil); err != nil {
		log.Fatal(err)
	}
	fmt.Println(content.String())

	err = c.Delete(ctx, "/notes/gone.txt")
	fmt.Println(model.CodeOf(err) == model.CodeNotFound)
	// Output:
	// stored 5 bytes in tier 1
	// hello
	// true
}

func ExampleClient_List() {
	ctx := context.Background()
	c, err := tiercel.New(tiercel.Options{Server: address})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	for _, path := range []string{"/data/a.bin", "/data/b.bin", "/data/old/a.bin"} {
		if _, err := c.Put(ctx, path, tiercel.BytesSource(make([]byte, 8)), tiercel.PutOptions{}); err != nil {
			log.Fatal(err)
		}
	}

	for entry, err := range c.List(ctx, "/data/", "/") {
		switch {
		case err != nil:
			log.Fatal(err)
		case entry.Prefix != "":
			fmt.Println(entry.Prefix)
		default:
			fmt.Println(entry.File.Path, entry.File.SizeBytes)
		}
	}
	// Output:
	// /data/a.bin 8
	// /data/b.bin 8
	// /data/old/
}

func ExampleClient_Status() {
	c, err := tiercel.New(tiercel.Options{Server: address})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	status, err := c.Status(context.Background())
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(status.State)
	for _, w := range status.Warnings {
		fmt.Println(w.Severity+":", w.Text)
	}
	if status.Workers != nil { // else it is not known
		fmt.Println(status.Workers.Total, "worker")
	}
	// Output:
	// healthy
	// warning: tier 1 has one copy only
	// 1 worker
}

func ExampleKeepRaw() {
	c, err := tiercel.New(tiercel.Options{Server: address})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	var raw json.RawMessage
	if _, err := c.Status(tiercel.KeepRaw(context.Background(), &raw)); err != nil {
		log.Fatal(err)
	}
	var newer struct {
		Future json.RawMessage // a field that this client does not know
	}
	if err := json.Unmarshal(raw, &newer); err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s\n", newer.Future)
	// Output:
	// {"field":true}
}

func ExampleClient_Watch() {
	c, err := tiercel.New(tiercel.Options{Server: address})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	// A real service keeps the index and the cursor on disk, and passes the cursor as WatchOptions.After.
	etags := map[string]string{}
	var unlisted map[string]string
	for event, err := range c.Watch(context.Background(), "/docs/", tiercel.WatchOptions{}) {
		if err != nil {
			log.Fatal(err)
		}
		switch event.Type {
		case tiercel.WatchListingBegins:
			unlisted = maps.Clone(etags)
		case tiercel.WatchListed:
			delete(unlisted, event.Path)
			etags[event.Path] = event.ETag
		case tiercel.WatchListingEnds:
			for path := range unlisted {
				delete(etags, path)
			}
		case api.ChangePut, api.ChangeAttributes:
			etags[event.Path] = event.ETag
		case api.ChangeDelete:
			delete(etags, event.Path)
		case tiercel.WatchCheckpoint:
			fmt.Println(len(etags), "files at", event.Cursor)
		}
	}
}

func ExampleClient_Writer() {
	ctx := context.Background()
	c, err := tiercel.New(tiercel.Options{Server: address})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	w := c.Writer(ctx, tiercel.WriterOptions{Prefix: "/vectors/"})
	for i := range 1000 {
		if err := w.Add(fmt.Sprintf("%d.f32", i), make([]byte, 4096)); err != nil {
			break // the writer has given up; Close says why
		}
	}
	if err := w.Close(); err != nil { // a *tiercel.WriteError names each file that was not stored
		log.Fatal(err)
	}

	for content, err := range c.Gather(ctx, []string{"/vectors/7.f32", "/vectors/none.f32"}) {
		fmt.Println(len(content), model.CodeOf(err) == model.CodeNotFound)
	}
	// Output:
	// 4096 false
	// 0 true
}
