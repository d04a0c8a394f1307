package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"tiercel/cmd/tiercel/internal/cli"
)

func main() {
	hideJoinToken()
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	ctx := stopOnSignal(signals, os.Stderr, os.Exit)
	a := &cli.App{Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr, Environ: os.Environ()}
	os.Exit(a.Run(ctx, rootCommand(), os.Args[1:]))
}

// hideJoinToken replaces the process of a server by one that has --join-token in its environment, because all local
// users can read a command line. With a token it returns only if that fails, and the server then runs as it is.
func hideJoinToken() {
	args, token := cutJoinToken(os.Args)
	if token == "" {
		return
	}
	program, err := os.Executable()
	if err == nil {
		err = os.Setenv("TIERCEL_JOIN_TOKEN", token)
	}
	if err == nil {
		err = syscall.Exec(program, args, os.Environ())
	}
	fmt.Fprintf(os.Stderr, "tiercel: warning: local users can read --join-token (%v); use TIERCEL_JOIN_TOKEN\n", err)
}

// cutJoinToken removes --join-token from a command line that starts a server, and returns its last value. 'tiercel
// server --check' starts none.
func cutJoinToken(args []string) (rest []string, token string) {
	if len(args) < 2 || args[1] != "server" || slices.Contains(args, "--check") {
		return args, ""
	}
	for i := 0; i < len(args); i++ {
		switch value, joined := strings.CutPrefix(args[i], "--join-token="); {
		case joined:
			token = value
		case args[i] == "--join-token" && i+1 < len(args):
			i++
			token = args[i]
		default:
			rest = append(rest, args[i])
		}
	}
	return rest, token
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
