package main

import (
	"encoding/json"
	"fmt"
	"io"
	"text/tabwriter"

	"github.com/spf13/pflag"
)

func addOutput(flags *pflag.FlagSet, output *string) {
	flags.StringVarP(output, "output", "o", "table",
		"`FORM` of the result: table or json; commands that call a server also read TIERCEL_OUTPUT")
}

func checkOutput(output string) error {
	if output != "table" && output != "json" {
		return &usageError{err: fmt.Errorf("--output %q is neither table nor json", output)}
	}
	return nil
}

// printJSON writes v on one line.
func (a *app) printJSON(v any) error {
	return json.NewEncoder(a.stdout).Encode(v)
}

// printResult prints v for --output json, and otherwise the formatted text.
func (a *app) printResult(output string, v any, format string, args ...any) error {
	if output == "json" {
		return a.printJSON(v)
	}
	_, err := fmt.Fprintf(a.stdout, format, args...)
	return err
}

// newTable begins a table whose cells are separated by tabs. The caller flushes it.
func newTable(out io.Writer, header string) *tabwriter.Writer {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, header)
	return table
}

// rowPrinter returns a function that prints a name, padded to width, and a formatted value.
func rowPrinter(out io.Writer, width int) func(name, format string, args ...any) {
	return func(name, format string, args ...any) {
		fmt.Fprintf(out, "%-*s %s\n", width, name, fmt.Sprintf(format, args...))
	}
}
