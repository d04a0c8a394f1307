package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"tiercel/cmd/tiercel/internal/transfer"
)

// Exit statuses of every command.
const (
	exitDone   = 0
	exitFailed = 1
	exitUsage  = 2
)

// app holds the standard streams and the environment of a command.
type app struct {
	stdin   io.Reader
	stdout  io.Writer
	stderr  io.Writer
	environ []string // as of os.Environ
}

func main() {
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	ctx := stopOnSignal(signals, os.Stderr, os.Exit)
	a := &app{stdin: os.Stdin, stdout: os.Stdout, stderr: os.Stderr, environ: os.Environ()}
	os.Exit(a.run(ctx, os.Args[1:]))
}

// sameSignal is how long further signals count as repeats of the first. Wrappers such as timeout(1) signal both the
// process and its group.
const sameSignal = time.Second

// stopOnSignal returns a context that the first signal ends. A later one ends the process at
// once, unless it comes within sameSignal.
func stopOnSignal(signals <-chan os.Signal, stderr io.Writer, exit func(int)) context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		<-signals
		first := time.Now()
		cancel()
		for range signals {
			if time.Since(first) >= sameSignal {
				fmt.Fprintln(stderr, "tiercel: stopped at once by a second signal")
				exit(exitFailed)
				return
			}
		}
	}()
	return ctx
}

// run executes one command line and returns the exit status.
func (a *app) run(ctx context.Context, args []string) int {
	root := a.rootCommand()
	root.SetArgs(args)
	began := false
	root.PersistentPreRunE = func(c *command, _ []string) error {
		began = true
		if output := c.Flags().Lookup("output"); output != nil {
			return checkOutput(output.Value.String())
		}
		return nil
	}
	cmd, err := root.ExecuteContextC(ctx)
	if err == nil {
		return exitDone
	}
	var usage *usageError
	hint := fmt.Sprintf("See '%s --help'.", cmd.CommandPath())
	if errors.As(err, &usage) && usage.hint != "" {
		hint = usage.hint
	}
	return a.fail(err, !began || usage != nil || errors.Is(err, transfer.ErrUsage), hint, a.wantsJSON(cmd, args))
}

func (a *app) printError(message string) {
	fmt.Fprintln(a.stderr, "tiercel: "+strings.TrimSpace(message))
}
