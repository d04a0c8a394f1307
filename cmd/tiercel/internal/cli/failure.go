package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"strings"

	"github.com/spf13/pflag"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/transfer"
	"tiercel/node/config"
)

// UsageError is an error in the command line. Hint points to the help.
type UsageError struct {
	Err  error
	Hint string
}

func (e *UsageError) Error() string { return e.Err.Error() }
func (e *UsageError) Unwrap() error { return e.Err }

// Usage returns a UsageError with the default hint.
func Usage(err error) error { return &UsageError{Err: err} }

// Usagef is Usage with a format.
func Usagef(format string, args ...any) error { return Usage(fmt.Errorf(format, args...)) }

// Reason returns the message of an error without its operation and its code.
func Reason(err error) string {
	if e, ok := errors.AsType[*model.Error](err); ok {
		return e.Message
	}
	return err.Error()
}

// missingSubcommand is the body of a command that only groups subcommands.
func missingSubcommand(c *Command, _ []string) error {
	return &UsageError{Err: errors.New("a subcommand is missing"), Hint: c.UsageString()}
}

// ErrReported ends a command with status 1 after it has printed the reason itself.
var ErrReported error = model.Errorf(model.CodeInternal, "", "problems were found; see standard output")

// Reported returns an ErrReported that carries a code and a message for JSON output.
func Reported(code model.Code, format string, args ...any) error {
	return &reportedError{model.Errorf(cmp.Or(code, model.CodeInternal), "", format, args...)}
}

type reportedError struct{ err *model.Error }

func (e *reportedError) Error() string    { return e.err.Error() }
func (e *reportedError) Unwrap() error    { return e.err }
func (e *reportedError) Is(to error) bool { return to == ErrReported }

// fail prints an error, as JSON if asJSON is set, and returns the exit status. For a usage error, hint points to the
// help.
func (a *App) fail(err error, usage bool, hint string, asJSON bool) int {
	status := ExitFailed
	if usage {
		status = ExitUsage
		// Usage errors of package transfer begin with the text of their sentinel, which tells the user nothing.
		err = errors.New(strings.TrimPrefix(err.Error(), transfer.ErrUsage.Error()+": "))
	}
	switch {
	case asJSON:
		a.failJSON(err, usage, hint)
	case usage:
		a.Note(err.Error())
		fmt.Fprintln(a.Stderr, hint)
	case !errors.Is(err, ErrReported):
		a.Note(tiercel.Message(err))
	}
	return status
}

// failJSON writes an error on one line, in the API's format.
func (a *App) failJSON(err error, usage bool, hint string) {
	e := struct {
		Code      model.Code        `json:"code"`
		Message   string            `json:"message"`
		RequestID string            `json:"request_id,omitempty"`
		Details   map[string]string `json:"details,omitempty"`
	}{Code: model.CodeInternal, Message: err.Error()}
	if usage {
		e.Code = model.CodeInvalidArgument
		e.Details = map[string]string{"hint": strings.TrimSpace(hint)}
	} else if coded, ok := errors.AsType[*model.Error](err); ok {
		e.Code = coded.Code
		e.Message = coded.Message
		e.Details = maps.Clone(coded.Details)
		if coded.Op != "" {
			e.Message = coded.Op + ": " + e.Message
		}
		e.RequestID = e.Details["request_id"]
		delete(e.Details, "request_id")
	}
	e.Message = strings.TrimSpace(e.Message)
	// If standard error fails, there is nowhere to report it.
	_ = json.NewEncoder(a.Stderr).Encode(map[string]any{"error": e})
}

// wantsJSON reports whether a command line asks for JSON, even if parsing it failed.
func (a *App) wantsJSON(c *Command, args []string) bool {
	output := c.Flags().Lookup("output")
	if output != nil && output.Changed {
		return output.Value.String() == "json"
	}
	// Parsing may have stopped before --output, or the command may be unknown.
	given := ""
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.ParseErrorsAllowlist.UnknownFlags = true
	flags.SetOutput(io.Discard)
	flags.StringVarP(&given, "output", "o", "", "")
	flags.BoolP("help", "h", false, "") // else it would be an error
	if err := flags.Parse(args); err == nil && given != "" {
		return given == "json"
	}
	// Only commands that call a server read TIERCEL_OUTPUT; see Call.setting.
	asksServer := c.Flags().Lookup("server") != nil
	return asksServer && a.Variable(config.EnvName("output")) == "json"
}
