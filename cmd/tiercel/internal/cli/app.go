package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"tiercel/cmd/tiercel/internal/transfer"
)

// Exit statuses of every command.
const (
	ExitDone   = 0
	ExitFailed = 1
	ExitUsage  = 2
)

// App holds the standard streams and the environment of a command.
type App struct {
	Stdin   io.Reader
	Stdout  io.Writer
	Stderr  io.Writer
	Environ []string // as of os.Environ
}

type appKey struct{}

// AppOf returns the App that is running a command.
func AppOf(c *Command) *App { return c.Context().Value(appKey{}).(*App) }

// Run executes one command line and returns the exit status. Control characters in its output are escaped.
func (a *App) Run(ctx context.Context, root *Command, args []string) int {
	a.Stdout = &escaper{raw: Unescaped(a.Stdout)}
	a.Stderr = &escaper{raw: Unescaped(a.Stderr)}
	a.Prepare(root).SetArgs(withCurrentNames(root, args))
	// Cobra returns errors of flags and arguments without a type. It calls this hook only after it has accepted both,
	// so any error before that is one of usage.
	began := false
	root.PersistentPreRun = func(*Command, []string) { began = true }
	cmd, err := root.ExecuteContextC(context.WithValue(ctx, appKey{}, a))
	if err == nil {
		return ExitDone
	}
	var usage *UsageError
	hint := fmt.Sprintf("See '%s --help'.", cmd.CommandPath())
	if errors.As(err, &usage) && usage.Hint != "" {
		hint = usage.Hint
	}
	return a.fail(err, !began || usage != nil || errors.Is(err, transfer.ErrUsage), hint, a.wantsJSON(cmd, args))
}

// Note prints a message on standard error.
func (a *App) Note(message string) { fmt.Fprintln(a.Stderr, "tiercel: "+strings.TrimSpace(message)) }

// Notef is Note with a format.
func (a *App) Notef(format string, args ...any) { a.Note(fmt.Sprintf(format, args...)) }

// Variable returns the value of an environment variable, or "".
func (a *App) Variable(name string) string {
	for _, pair := range a.Environ {
		if value, ok := strings.CutPrefix(pair, name+"="); ok {
			return value
		}
	}
	return ""
}
