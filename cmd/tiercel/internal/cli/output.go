package cli

import (
	"bufio"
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

// Printf writes a formatted text.
func (c *Call) Printf(format string, args ...any) error {
	_, err := fmt.Fprintf(c, format, args...)
	return err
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

// Table yields a function that adds a row, and each item. It writes the table when the loop ends. Tabs separate the
// cells of header.
func Table[T any](out io.Writer, header string, items []T) iter.Seq2[func(cells ...any), T] {
	return func(yield func(func(...any), T) bool) {
		table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
		fmt.Fprintln(table, header)
		row := func(cells ...any) {
			line := fmt.Sprintf(strings.Repeat("\t%v", len(cells))[1:], cells...)
			fmt.Fprintln(table, strings.ReplaceAll(line, "\n", `\n`)) // a cell must not forge a row
		}
		for i := 0; i < len(items) && yield(row, items[i]); {
			i++
		}
		_ = table.Flush() // see Call.Write
	}
}

// Stream prints items as they arrive, at most limit of them unless that is 0, and returns their number. format returns
// an item's value for --output json, and its line of text. header precedes the first line of text.
func Stream[T any](
	c *Call, items iter.Seq2[T, error], limit int64, header string, format func(T) (any, string),
) (n int64, err error) {
	out := bufio.NewWriter(c)
	defer func() {
		flushErr := out.Flush()
		err = cmp.Or(err, flushErr)
	}()
	for item, err := range items {
		if err != nil {
			return n, err
		}
		if value, line := format(item); c.JSON {
			err = json.NewEncoder(out).Encode(value)
		} else {
			_, err = out.WriteString(header + line)
		}
		n++
		header = ""
		if err != nil || n == limit {
			return n, err
		}
	}
	return n, nil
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
