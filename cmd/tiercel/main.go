package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"tiercel/cmd/tiercel/internal/cli"
)

func main() {
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	ctx := stopOnSignal(signals, os.Stderr, os.Exit)
	a := &cli.App{Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr, Environ: os.Environ()}
	os.Exit(a.Run(ctx, rootCommand(), os.Args[1:]))
}

// sameSignal is how long further signals count as repeats of the first. Wrappers such as timeout(1) signal both the
// process and its group.
const sameSignal = time.Second

// stopOnSignal returns a context that the first signal cancels. A later signal exits the process
// immediately, unless it comes within sameSignal.
func stopOnSignal(signals <-chan os.Signal, stderr io.Writer, exit func(int)) context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		<-signals
		first := time.Now()
		cancel()
		for range signals {
			if time.Since(first) >= sameSignal {
				fmt.Fprintln(stderr, "tiercel: stopped immediately by a second signal")
				exit(cli.ExitFailed)
				return
			}
		}
	}()
	return ctx
}
