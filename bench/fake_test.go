package main

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// TestMain makes the test binary play the bench's own child (echo) and, as
// `server`, a small stand-in for Tiercel or SeaweedFS.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "license" {
		os.Exit(0) // an empty licence, which the fake server ignores
	}
	if len(os.Args) > 1 && (os.Args[1] == "echo" || os.Args[1] == "floor" || os.Args[1] == "server") {
		if err := playChild(os.Args[1:]); err != nil {
			fmt.Fprintln(os.Stderr, "child:", err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	os.Exit(m.Run())
}

func playChild(arguments []string) error {
	if arguments[0] != "server" {
		return run(context.Background(), os.Stdout, arguments)
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	f, address := fake{}, ""
	if i := slices.Index(arguments, "--data-dir"); i >= 0 {
		f.dir, address = arguments[i+1], arguments[slices.Index(arguments, "--http")+1]
	} else { // SeaweedFS
		f.weed = true
		for _, argument := range arguments {
			if value, ok := strings.CutPrefix(argument, "-dir="); ok {
				f.dir = value
			} else if value, ok := strings.CutPrefix(argument, "-filer.port="); ok {
				address = "127.0.0.1:" + value
			}
		}
	}
	if err := os.MkdirAll(f.dir, 0o755); err != nil {
		return err
	}
	l, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	server := &http.Server{Handler: f}
	context.AfterFunc(ctx, func() { _ = server.Close() })
	fmt.Println("starting")
	fmt.Printf("ready http=%s rpc=127.0.0.1:1 node=n-1\n", l.Addr())
	if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// fake keeps each file under its escaped path in a directory, and fails on demand.
type fake struct {
	dir      string
	corrupt  bool // flip a byte of every answer
	overload bool // refuse every write
	weed     bool // refuse a write that does not ask to be synced
}

func (f fake) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	name := strings.TrimPrefix(r.URL.Path, filesRoute)
	file := filepath.Join(f.dir, url.PathEscape(name))
	switch {
	case r.URL.Path == "/readyz":
	case strings.HasSuffix(r.URL.Path, "/cluster/workers"):
		const voter = `{"state":"healthy","role":"voter"}`
		fmt.Fprint(w, `{"workers":[`+voter+`,`+voter+`,`+voter+`]}`)
	case r.Method == "POST":
		f.batch(w, r)
	case r.Method == "PUT" && f.weed && r.URL.RawQuery != "fsync=true":
		w.WriteHeader(http.StatusBadRequest)
	case r.Method == "GET" && name == "":
		f.list(w, r.URL.Query().Get("prefix"))
	case r.Method == "GET":
		f.get(w, file)
	case f.overload:
		w.WriteHeader(http.StatusTooManyRequests)
		fmt.Fprint(w, `{"error":{"code":"overloaded","message":"later"}}`)
	case r.Method == "PUT":
		f.put(w, r, file)
	case r.Method == "DELETE" && os.Remove(file) == nil:
		w.WriteHeader(http.StatusNoContent)
	default:
		w.WriteHeader(http.StatusNotFound)
	}
}

func (f fake) put(w http.ResponseWriter, r *http.Request, file string) {
	content, err := io.ReadAll(r.Body)
	if err != nil || os.WriteFile(file, content, 0o644) != nil {
		w.WriteHeader(http.StatusInternalServerError)
		return
	}
	w.WriteHeader(http.StatusCreated)
	fmt.Fprint(w, `{"path":"x"}`)
}

// batch counts the files of an archive and keeps none.
func (f fake) batch(w http.ResponseWriter, r *http.Request) {
	stored := 0
	for archive := tar.NewReader(r.Body); ; stored++ {
		if _, err := archive.Next(); err != nil {
			break
		}
	}
	fmt.Fprintf(w, `{"stored":%d,"failed":0}`+"\n", stored)
}

func (f fake) get(w http.ResponseWriter, file string) {
	content, err := os.ReadFile(file)
	if err != nil {
		w.WriteHeader(http.StatusNotFound)
		fmt.Fprint(w, `{"error":{"code":"not_found"}}`)
		return
	}
	if f.corrupt {
		content[len(content)-1]++
	}
	w.Header().Set("Content-Length", fmt.Sprint(len(content)))
	_, _ = w.Write(content)
}

// list answers in two flushed pieces, so that the answer is chunked.
func (f fake) list(w http.ResponseWriter, prefix string) {
	entries, err := os.ReadDir(f.dir)
	if err != nil {
		w.WriteHeader(http.StatusInternalServerError)
		return
	}
	fmt.Fprint(w, `{"files":[`)
	w.(http.Flusher).Flush()
	for _, e := range entries {
		if name, err := url.PathUnescape(e.Name()); err == nil && strings.HasPrefix(name, prefix) {
			fmt.Fprintf(w, `{"path":%q}`, name)
		}
	}
	fmt.Fprint(w, `]}`)
}
