package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/pflag"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/config"
	"tiercel/cmd/tiercel/internal/transfer"
)

// usageError is an error in the command line. hint points to the help.
type usageError struct {
	err  error
	hint string
}

func (e *usageError) Error() string { return e.err.Error() }
func (e *usageError) Unwrap() error { return e.err }

// usagef returns a usageError with the default hint.
func usagef(format string, args ...any) error { return &usageError{err: fmt.Errorf(format, args...)} }

// missingSubcommand is the body of a command that only groups subcommands.
func missingSubcommand(c *command, _ []string) error {
	return &usageError{err: errors.New("a subcommand is missing"), hint: c.UsageString()}
}

// errReported ends a command with status 1 after it has printed the reason itself.
var errReported error = model.Errorf(model.CodeInternal, "", "problems were found; see standard output")

// reported returns an errReported that carries a code and a message for JSON output.
func reported(code model.Code, format string, args ...any) error {
	if code == "" {
		code = model.CodeInternal
	}
	return &reportedError{model.Errorf(code, "", format, args...)}
}

type reportedError struct{ err *model.Error }

func (e *reportedError) Error() string    { return e.err.Error() }
func (e *reportedError) Unwrap() error    { return e.err }
func (e *reportedError) Is(to error) bool { return to == errReported }

// fail prints an error, as JSON if asJSON is set, and returns the exit status. For a usage error, hint points to the
// help.
func (a *app) fail(err error, usage bool, hint string, asJSON bool) int {
	status := exitFailed
	if usage {
		status = exitUsage
		err = errors.New(strings.TrimPrefix(err.Error(), transfer.ErrUsage.Error()+": "))
	}
	switch {
	case asJSON:
		a.failJSON(err, usage, hint)
	case usage:
		a.printError(err.Error())
		fmt.Fprintln(a.stderr, hint)
	case !errors.Is(err, errReported):
		a.printError(tiercel.Message(err))
	}
	return status
}

// byFlags rewrites an API validation error so that it names flags instead of JSON fields.
func byFlags(err error, names []struct{ field, flag string }) error {
	var coded *model.Error
	if !errors.As(err, &coded) {
		return err
	}
	var problems []string
	for _, n := range names {
		if text := coded.Details[n.field]; text != "" {
			problems = append(problems, n.flag+": "+text)
		}
	}
	switch {
	case len(problems) == 0 || len(problems) < len(coded.Details): // not all have a flag
		return errors.New(tiercel.Message(err))
	case len(problems) == 1:
		return errors.New(problems[0])
	}
	return fmt.Errorf("%d problems, nothing was changed: %s", len(problems), strings.Join(problems, "; "))
}

// failJSON writes an error on one line, in the API's format.
func (a *app) failJSON(err error, usage bool, hint string) {
	var wire struct {
		Error struct {
			Code      model.Code        `json:"code"`
			Message   string            `json:"message"`
			RequestID string            `json:"request_id,omitempty"`
			Details   map[string]string `json:"details,omitempty"`
		} `json:"error"`
	}
	e := &wire.Error
	e.Code, e.Message = model.CodeInternal, err.Error()
	var coded *model.Error
	if usage {
		e.Code, e.Details = model.CodeInvalidArgument, map[string]string{"hint": strings.TrimSpace(hint)}
	} else if errors.As(err, &coded) {
		e.Code, e.Message = coded.Code, coded.Message
		if coded.Op != "" {
			e.Message = coded.Op + ": " + e.Message
		}
		for name, value := range coded.Details {
			if name == "request_id" {
				e.RequestID = value
				continue
			}
			if e.Details == nil {
				e.Details = map[string]string{}
			}
			e.Details[name] = value
		}
	}
	e.Message = strings.TrimSpace(e.Message)
	// If standard error fails, there is nowhere to report it.
	_ = json.NewEncoder(a.stderr).Encode(wire)
}

// wantsJSON reports whether a command line asks for JSON, even if parsing it failed.
func (a *app) wantsJSON(c *command, args []string) bool {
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
	asksServer := c.Flags().Lookup("server") != nil
	return asksServer && a.variable(config.EnvName("output")) == "json"
}
