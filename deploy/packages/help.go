package main

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

const manualHead = `.TH TIERCEL 1 %s "Tiercel %s"
.nh
.ad l
.SH NAME
tiercel \- ` + summary + `
.SH SYNOPSIS
.B tiercel
.I command
.RI [ flags ]
.RI [ arguments ]
.SH DESCRIPTION
`

const manualFoot = `.SH FILES
.TP
.I /etc/tiercel/tiercel.yaml
Settings of the service.
.TP
.I /var/lib/tiercel
Data of the service. Removing the package never deletes it.
.TP
.I /usr/share/doc/tiercel/operations
Guides to installing, securing, upgrading and recovering a cluster.
`

// writeHelp writes the files bash, zsh, fish and manual to dir. All come from the program, so they cannot be stale.
func (r release) writeHelp(dir string) error {
	for _, shell := range []string{"bash", "zsh", "fish"} {
		script, err := r.output("completion", shell)
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(dir, shell), []byte(script), 0o644); err != nil {
			return err
		}
	}
	var manual bytes.Buffer
	w, err := gzip.NewWriterLevel(&manual, gzip.BestCompression)
	if err != nil {
		return err
	}
	fmt.Fprintf(w, manualHead, r.time.Format(time.DateOnly), r.version)
	if err := r.describe(w, nil); err != nil {
		return err
	}
	fmt.Fprint(w, manualFoot)
	if err := w.Close(); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "manual"), manual.Bytes(), 0o644)
}

// describe writes the help of a command, and of all commands below it, as roff.
// It parses the text of --help, in which any section with an unknown title is a list of subcommands.
func (r release) describe(w io.Writer, command []string) error {
	help, err := r.output(slices.Concat(command, []string{"--help"})...)
	if err != nil {
		return err
	}
	if len(command) > 0 {
		fmt.Fprintf(w, ".SS tiercel %s\n", escape(strings.Join(command, " ")))
	}
	about, usage, ok := strings.Cut(help, "\nUsage:\n")
	if !ok {
		return errors.New("no usage in the help of tiercel " + strings.Join(command, " "))
	}
	writeText(w, about)
	var below []string
	for section := range strings.SplitSeq("Usage:\n"+usage, "\n\n") {
		title, body, _ := strings.Cut(section, "\n")
		switch {
		case strings.HasPrefix(title, `Use "`): // points to the help of the commands that follow
		case strings.HasSuffix(title, "Flags:"):
			writeList(w, title, body)
		// An indented "title" is the first line of a further paragraph of the previous section, such as an example.
		case slices.Contains([]string{"Usage:", "Aliases:", "Examples:"}, title), strings.HasPrefix(title, " "):
			writeText(w, section)
		default:
			below = append(below, writeList(w, title, body)...)
		}
	}
	if len(command) == 0 {
		fmt.Fprintln(w, ".SH COMMANDS")
	}
	for _, name := range below {
		if err := r.describe(w, slices.Concat(command, []string{name})); err != nil {
			return err
		}
	}
	return nil
}

// writeText fills prose and keeps indented lines as they are.
func writeText(w io.Writer, text string) {
	fmt.Fprintln(w, ".PP")
	for line := range strings.SplitSeq(strings.TrimRight(text, "\n"), "\n") {
		switch {
		case line == "":
			fmt.Fprintln(w, ".PP")
		case line[0] == ' ' || line[0] == '\t':
			fmt.Fprintf(w, ".nf\n%s\n.fi\n", escape(line))
		default:
			fmt.Fprintln(w, escape(line))
		}
	}
}

// writeList writes a table of flags or commands, and returns its first column.
func writeList(w io.Writer, title, body string) (names []string) {
	writeText(w, title)
	gap := " "
	if strings.HasSuffix(title, "Flags:") {
		gap = "  " // "-o, --output FORM" is one name
	}
	for line := range strings.Lines(body) {
		name, text, _ := strings.Cut(strings.TrimSpace(line), gap)
		fmt.Fprintf(w, ".TP\n\\fB%s\\fR\n%s\n", escape(name), escape(strings.TrimSpace(text)))
		names = append(names, name)
	}
	return names
}

var roff = strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, "`", `\(ga`, `"`, `\(dq`, "…", "...")

// escape makes roff print a line as it is, so that a command copied from the manual works.
// The leading \& has no width. It keeps roff from taking a line that begins with a dot for a request.
func escape(line string) string { return `\&` + roff.Replace(line) }

// output runs the program without the builder's environment, which must not get into the manual.
func (r release) output(args ...string) (string, error) {
	cmd := exec.Command(r.native, args...)
	cmd.Env = []string{}
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w", cmd, err)
	}
	return string(out), nil
}
