package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"strings"
	"text/tabwriter"
)

// Write writes to standard output. The first error also fails the command when it returns, so code that prints a result
// need not check for errors.
func (c *Call) Write(p []byte) (int, error) {
	n, err := c.Stdout.Write(p)
	c.writeErr = cmp.Or(c.writeErr, err)
	return n, err
}

// PrintJSON writes v on one line.
func (c *Call) PrintJSON(v any) error { return json.NewEncoder(c).Encode(v) }

// Show returns err if it is not nil. Otherwise it prints v for --output json, or calls text.
func (c *Call) Show(v any, err error, text func()) error {
	if err == nil && c.JSON {
		return c.PrintJSON(v)
	} else if err == nil {
		text()
	}
	return err
}

// ShowRaw is Show for the response that KeepRaw kept. It prints the JSON even if this program could not decode it.
func (c *Call) ShowRaw(err error, text func()) error {
	if c.JSON && c.Raw != nil {
		err = nil
	}
	return c.Show(c.Raw, err, text)
}

// Result is Show with a formatted text.
func (c *Call) Result(v any, err error, format string, args ...any) error {
	return c.Show(v, err, func() { fmt.Fprintf(c, format, args...) })
}

// Table yields each item with a function that adds a row. It writes the table when the loop ends. Tabs separate the
// cells of header.
func Table[T any](out io.Writer, header string, items []T) iter.Seq2[func(cells ...any), T] {
	return func(yield func(func(...any), T) bool) {
		table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
		fmt.Fprintln(table, header)
		row := func(cells ...any) { fmt.Fprintf(table, strings.Repeat("\t%v", len(cells))[1:]+"\n", cells...) }
		for i := 0; i < len(items) && yield(row, items[i]); {
			i++
		}
		_ = table.Flush() // see Call.Write
	}
}

// RowPrinter returns a function that prints a name, padded to width, and a formatted value.
func RowPrinter(out io.Writer, width int) func(name, format string, args ...any) {
	return func(name, format string, args ...any) {
		fmt.Fprintf(out, "%-*s %s\n", width, name, fmt.Sprintf(format, args...))
	}
}

// PrintWarnings prints one line for each warning.
func PrintWarnings(out io.Writer, warnings []string) {
	for _, w := range warnings {
		fmt.Fprintln(out, "warning: "+w)
	}
}

// NewTable begins a table whose cells are separated by tabs. The caller flushes it.
func NewTable(out io.Writer, header string) *tabwriter.Writer {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, header)
	return table
}

// OrJSON prints the kept response for --output json, even if this program cannot decode it. Otherwise it returns err.
func (c *Call) OrJSON(err error) error {
	if c.Raw == nil || !c.JSON {
		return err
	}
	return c.PrintJSON(c.Raw)
}
