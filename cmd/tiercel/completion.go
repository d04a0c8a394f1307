package main

import (
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"tiercel/cluster/license"
	"tiercel/cluster/model"
	"tiercel/cluster/settings"
	"tiercel/cmd/tiercel/internal/load"
	"tiercel/messages"
)

// completeValues sets the help of the completion command, and registers completions for flags and arguments: fixed
// words, and names from the server.
func (a *app) completeValues(root *command) {
	root.InitDefaultCompletionCmd()
	if completion, _, err := root.Find([]string{"completion"}); err == nil && completion != root {
		completion.Args = cobra.ArbitraryArgs
		completion.RunE = func(c *command, args []string) error {
			if len(args) > 0 {
				return usagef("there is no completion for %q; there is one for %s", args[0],
					strings.Join(subcommandsOf(c), ", "))
			}
			return &usageError{err: errors.New("a shell is missing"), hint: c.UsageString()}
		}
		completion.Example = `  source <(tiercel completion bash)                                  # in this shell
  tiercel completion zsh > "${fpath[1]}/_tiercel"                    # permanently
  tiercel completion fish > ~/.config/fish/completions/tiercel.fish`
		for _, shell := range completion.Commands() {
			shell.Example = "  tiercel completion " + shell.Name() + " > tiercel." + shell.Name()
		}
	}
	words := map[string][]string{
		"output": {"table", "json"}, "tier": {"1", "2", "3"}, "disk-type": {"auto", "nvme", "ssd", "hdd"},
		"discovery": {"static", "etcd", "consul"}, "log-level": {"debug", "info", "warn", "error"},
		"log-format": {"text", "json"},
		"kind":       wordsOf(messages.JobKind_name),
		"outcome": {"done", "unauthenticated", "permission_denied", "not_found", "license_denied",
			"invalid_argument", "conflict"},
		"state": wordsOf(messages.JobState_name),
		"role":  {string(model.RoleReadOnly), string(model.RoleReadWrite), string(model.RoleAdmin)},
		"disk":  {"any", "nvme", "ssd", "hdd", "default"},
	}
	for _, level := range license.Levels {
		words["level"] = append(words["level"], string(level))
	}
	words["license-level"] = words["level"]
	if files, _, err := root.Find([]string{"replication", "files"}); err == nil { // other states than those of jobs
		completeFlag(files, "state", contentStates...)
	}
	walkCommands(root, func(c *command) {
		for flag, values := range words {
			if c.Flags().Lookup(flag) != nil {
				// An error means that the flag already has a more specific completion.
				_ = c.RegisterFlagCompletionFunc(flag,
					cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp))
			}
		}
		if c.Flags().Lookup("server") != nil { // only client commands can ask a server
			_ = c.RegisterFlagCompletionFunc("tenant", a.completer(tenantNames))
			if c.Flags().Lookup("from") != nil {
				_ = c.RegisterFlagCompletionFunc("from", a.completer(workerNames))
			}
		}
		if complete := a.completeArguments(c); c.ValidArgsFunction == nil && complete != nil {
			c.ValidArgsFunction = complete
		}
	})
}

// completeArguments chooses a command's completion by the argument names in its usage line.
func (a *app) completeArguments(c *command) cobra.CompletionFunc {
	names := strings.TrimPrefix(c.Use, c.Name())
	switch first, more, _ := strings.Cut(strings.Trim(names, " []…"), " "); first {
	case "WORKER":
		return first1(a.completer(workerNames))
	case "TENANT":
		return first1(a.completer(tenantNames))
	case "LINK":
		return first1(a.completer(linkNames))
	case "ID":
		return first1(a.completer(jobIDs))
	case "TIER":
		if strings.HasPrefix(more, "PATH") {
			return firstThen(completeTiers, a.completer(remotePaths))
		}
		return completeTiers
	case "PATH", "PREFIX":
		if strings.HasSuffix(names, "…") {
			return a.completer(remotePaths)
		}
		return first1(a.completer(remotePaths))
	case "FROM":
		return firstThen(a.completer(remotePaths), first1(a.completer(remotePaths)))
	case "SRC":
		return firstThen(a.completer(remotePaths), localFiles)
	case "SRC…":
		return firstThen(localFiles, orLocal(a.completer(remotePaths)))
	case "WORKLOAD":
		return completeWorkloads
	}
	return nil
}

// completeTiers offers the tiers for the first argument, and no local files after it.
func completeTiers(_ *command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return []string{"1\tcritical", "2\timportant", "3\trebuildable"}, cobra.ShellCompDirectiveNoFileComp
}

// completeWorkloads offers the workloads that are not on the command line yet.
func completeWorkloads(_ *command, args []string, _ string) (out []string, _ cobra.ShellCompDirective) {
	for _, w := range load.Workloads() {
		if !slices.Contains(args, string(w)) {
			out = append(out, string(w))
		}
	}
	return out, cobra.ShellCompDirectiveNoFileComp
}

// firstThen completes the first argument in one way, and what follows in another.
func firstThen(first, then cobra.CompletionFunc) cobra.CompletionFunc {
	return func(c *command, args []string, word string) ([]string, cobra.ShellCompDirective) {
		if len(args) == 0 {
			return first(c, args, word)
		}
		return then(c, args[1:], word)
	}
}

// first1 completes one argument, and offers nothing after it.
func first1(only cobra.CompletionFunc) cobra.CompletionFunc {
	return firstThen(only, cobra.NoFileCompletions)
}

// localFiles lets the shell complete local file names.
func localFiles(*command, []string, string) ([]string, cobra.ShellCompDirective) {
	return nil, cobra.ShellCompDirectiveDefault
}

// orLocal falls back to local file names if remote offers nothing.
func orLocal(remote cobra.CompletionFunc) cobra.CompletionFunc {
	return func(c *command, args []string, word string) ([]string, cobra.ShellCompDirective) {
		out, directive := remote(c, args, word)
		if len(out) == 0 {
			directive = cobra.ShellCompDirectiveDefault
		}
		return out, directive
	}
}

// completeConfigKeys offers the keys of the cluster's configuration with a suffix.
func completeConfigKeys(suffix string) cobra.CompletionFunc {
	return func(*command, []string, string) ([]string, cobra.ShellCompDirective) {
		var out []string
		for _, f := range settings.All() {
			out = append(out, cobra.CompletionWithDesc(f.Key+suffix, f.About))
		}
		return out, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
	}
}

// walkCommands visits c and all its subcommands, recursively.
func walkCommands(c *command, visit func(*command)) {
	visit(c)
	for _, below := range c.Commands() {
		walkCommands(below, visit)
	}
}
