package cli

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"tiercel/messages"
)

const (
	// completionTime is how long a shell waits for a server that does not answer.
	completionTime = time.Second
	// maxOffered limits the completions from a large directory.
	maxOffered = 200
)

// offer fetches completions from a server. word is the text typed so far. Without a response it offers nothing.
type offer func(ctx context.Context, c *Call, word string) ([]string, cobra.ShellCompDirective)

// completer turns an offer into a completion function. It ignores errors; the command reports them when it runs.
func completer(what offer) cobra.CompletionFunc {
	return func(c *Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
		ctx, cancel := context.WithTimeout(c.Context(), completionTime)
		defer cancel()
		call := &Call{App: AppOf(c), Args: args, Quiet: true, Jobs: 1, cmd: c}
		if call.connect() != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		defer call.login.Close()
		defer call.Conn.Close()
		out, directive := what(ctx, call, word)
		return out, directive | cobra.ShellCompDirectiveNoFileComp
	}
}

// workerNames offers the workers that have not left.
func workerNames(ctx context.Context, c *Call, _ string) (out []string, _ cobra.ShellCompDirective) {
	list, _ := c.Conn.Workers(ctx)
	for _, w := range list.Workers {
		if w.State != messages.StateName(messages.WorkerState_LEFT) {
			out = append(out, cobra.CompletionWithDesc(cmp.Or(w.Name, w.WorkerID),
				w.Role+", "+w.State+", "+w.Address))
		}
	}
	return out, 0
}

func hostNames(ctx context.Context, c *Call, _ string) (out []string, _ cobra.ShellCompDirective) {
	list, _ := c.Conn.Workers(ctx)
	for _, w := range list.Workers {
		if w.Host != "" && w.State != messages.StateName(messages.WorkerState_LEFT) {
			out = append(out, cobra.CompletionWithDesc(w.Host, "host"))
		}
	}
	slices.Sort(out)
	return slices.Compact(out), 0
}

func diskNames(ctx context.Context, c *Call, _ string) (out []string, _ cobra.ShellCompDirective) {
	list, _ := c.Conn.Workers(ctx)
	for _, w := range list.Workers {
		for _, d := range w.Disks {
			out = append(out, cobra.CompletionWithDesc(cmp.Or(w.Name, w.WorkerID)+":"+d.Path, "disk, "+d.State))
		}
	}
	return out, 0
}

func drainableNames(ctx context.Context, c *Call, word string) ([]string, cobra.ShellCompDirective) {
	workers, _ := workerNames(ctx, c, word)
	hosts, _ := hostNames(ctx, c, word)
	disks, _ := diskNames(ctx, c, word)
	return slices.Concat(workers, hosts, disks), 0
}

func tenantNames(ctx context.Context, c *Call, _ string) (out []string, _ cobra.ShellCompDirective) {
	page, _ := c.Conn.Quotas(ctx, "", "")
	for _, q := range page.Quotas {
		out = append(out,
			cobra.CompletionWithDesc(q.Tenant, Count(q.Files, "file")+", "+Bytes(q.UsedBytes)))
	}
	return out, 0
}

// jobIDs offers the jobs whose state suits the command.
func jobIDs(ctx context.Context, c *Call, _ string) (out []string, _ cobra.ShellCompDirective) {
	list, _ := c.Conn.Jobs(ctx, "", "")
	states := map[string][]string{"pause": {"running"}, "resume": {"paused"}, "cancel": {"running", "paused"}}
	for _, j := range list.Jobs {
		if wanted := states[c.cmd.Name()]; wanted == nil || slices.Contains(wanted, j.State) {
			out = append(out, cobra.CompletionWithDesc(j.JobID,
				strings.TrimSpace(j.Kind+" "+cmp.Or(j.SubjectName, j.Subject))+", "+j.State))
		}
	}
	return out, 0
}

func linkNames(ctx context.Context, c *Call, _ string) (out []string, _ cobra.ShellCompDirective) {
	list, _ := c.Conn.Links(ctx)
	for _, l := range list.Links {
		out = append(out, cobra.CompletionWithDesc(l.Name, l.Role+", "+l.State))
	}
	return out, 0
}

// releaseNames offers the releases of the directory that is the first argument. A new release has no name to offer.
func releaseNames(ctx context.Context, c *Call, _ string) (out []string, _ cobra.ShellCompDirective) {
	if c.cmd.Name() == "put" {
		return nil, 0
	}
	list, _ := c.Conn.Releases(ctx, c.Arg())
	for _, r := range list.Releases {
		about := Count(r.Files, "file") + ", " + Bytes(r.SizeBytes)
		out = append(out, cobra.CompletionWithDesc(cmp.Or(r.Label, r.Name), about))
	}
	return out, cobra.ShellCompDirectiveKeepOrder
}

// remotePaths offers the files and directories that complete word, one level at a time.
func remotePaths(ctx context.Context, c *Call, word string) (out []string, directive cobra.ShellCompDirective) {
	if word = cmp.Or(word, "/"); !strings.HasPrefix(word, "/") {
		return nil, 0
	}
	for e, err := range c.Conn.List(ctx, word, "/") {
		if err != nil || len(out) == maxOffered {
			break
		}
		// After a directory, the user continues to type the same word.
		if e.Prefix != "" {
			out = append(out, e.Prefix)
			directive = cobra.ShellCompDirectiveNoSpace
		} else {
			out = append(out, cobra.CompletionWithDesc(e.File.Path, Bytes(e.File.SizeBytes)))
		}
	}
	if len(out) > 1 {
		directive = 0 // the shell adds a space only after a unique match
	}
	return out, directive
}
