package cli

import (
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"tiercel/cluster/license"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// completeValues sets the help of the completion command, and registers completions for flags and arguments: fixed
// words, and names from the server.
func completeValues(root *Command) {
	root.InitDefaultCompletionCmd()
	if completion, _, err := root.Find([]string{"completion"}); err == nil && completion != root {
		// The shells are subcommands, so this body runs only without a known one. That becomes a usage error.
		completion.Args = cobra.ArbitraryArgs
		completion.RunE = func(c *Command, args []string) error {
			if len(args) > 0 {
				return Usagef("there is no completion for %q; choose from %s", args[0],
					strings.Join(subcommandsOf(c), ", "))
			}
			return &UsageError{Err: errors.New("a shell is missing"), Hint: c.UsageString()}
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
		"log-level":  {"debug", "info", "warn", "error"},
		"log-format": {"text", "json"},
		"kind":       WordsOf(messages.JobKind_name),
		"outcome": {"done", "unauthenticated", "permission_denied", "not_found", "license_denied",
			"invalid_argument", "conflict"},
		"state": WordsOf(messages.JobState_name),
		"role":  {string(model.RoleReadOnly), string(model.RoleReadWrite), string(model.RoleAdmin)},
		"disk":  {"any", "nvme", "ssd", "hdd", "default"},
		"level": Strings(license.Levels[:]), "license-level": Strings(license.Levels[:]),
	}
	// Every flag is tried on every command. The errors are ignored, as in CompleteFlag.
	walkCommands(root, func(c *Command) {
		for flag, values := range words {
			CompleteFlag(c, flag, values...)
		}
		if c.Flags().Lookup("server") != nil { // only client commands can ask a server
			_ = c.RegisterFlagCompletionFunc("tenant", completer(tenantNames))
			_ = c.RegisterFlagCompletionFunc("from", completer(workerNames))
			_ = c.RegisterFlagCompletionFunc("release", completer(releaseNames))
			_ = c.RegisterFlagCompletionFunc("if-current", completer(releaseNames))
		}
		if complete := completeArguments(c); c.ValidArgsFunction == nil && complete != nil {
			c.ValidArgsFunction = complete
		}
	})
}

// completeArguments chooses a command's completion by the argument names in its usage line.
func completeArguments(c *Command) cobra.CompletionFunc {
	names := strings.TrimPrefix(c.Use, c.Name())
	switch first, more, _ := strings.Cut(strings.Trim(names, " []…"), " "); first {
	case "WORKER":
		return first1(completer(workerNames))
	case "HOST":
		return first1(completer(hostNames))
	case "DISK":
		return first1(completer(diskNames))
	case "DISK|WORKER|HOST":
		return first1(completer(drainableNames))
	case "TENANT":
		return first1(completer(tenantNames))
	case "LINK":
		return first1(completer(linkNames))
	case "ID":
		return first1(completer(jobIDs))
	case "TIER":
		if strings.HasPrefix(more, "PATH") {
			return firstThen(completeTiers, completer(remotePaths))
		}
		return completeTiers
	case "PATH", "PREFIX":
		if strings.HasPrefix(more, "RELEASE") {
			return completeReleases(strings.Count(more, "RELEASE"))
		}
		// The argument may be repeated.
		if strings.HasSuffix(names, "…") {
			return completer(remotePaths)
		}
		return first1(completer(remotePaths))
	case "FROM":
		return firstThen(completer(remotePaths), first1(completer(remotePaths)))
	// A download: a path on the server, then a local one.
	case "SRC":
		return firstThen(completer(remotePaths), localFiles)
	// An upload: each word after the first may be another local file, or the destination on the server.
	case "SRC…":
		return firstThen(localFiles, orLocal(completer(remotePaths)))

	}
	return nil
}

// completeReleases completes a directory, and then up to n of its releases.
func completeReleases(n int) cobra.CompletionFunc {
	return func(c *Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 && len(args) <= n {
			return completer(releaseNames)(c, args, word)
		}
		return first1(completer(remotePaths))(c, args, word)
	}
}

// CompletePathFlag offers paths on the server as the values of a flag.
func CompletePathFlag(cmd *Command, flag string) {
	_ = cmd.RegisterFlagCompletionFunc(flag, completer(remotePaths)) // see CompleteFlag
}

// completeTiers offers the tiers for the first argument, and no local files after it.
var completeTiers = first1(cobra.FixedCompletions([]string{"1\tcritical", "2\timportant", "3\trebuildable"},
	cobra.ShellCompDirectiveNoFileComp))

// firstThen completes the first argument in one way, and what follows in another.
func firstThen(first, then cobra.CompletionFunc) cobra.CompletionFunc {
	return func(c *Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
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
func localFiles(*Command, []string, string) ([]string, cobra.ShellCompDirective) {
	return nil, cobra.ShellCompDirectiveDefault
}

// orLocal falls back to local file names if remote offers nothing.
func orLocal(remote cobra.CompletionFunc) cobra.CompletionFunc {
	return func(c *Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
		out, directive := remote(c, args, word)
		if len(out) == 0 {
			directive = cobra.ShellCompDirectiveDefault
		}
		return out, directive
	}
}

// walkCommands visits c and all its subcommands, recursively.
func walkCommands(c *Command, visit func(*Command)) {
	visit(c)
	for _, below := range c.Commands() {
		walkCommands(below, visit)
	}
}

// CompleteFlag offers fixed words as the values of a flag.
func CompleteFlag(cmd *Command, flag string, words ...string) {
	// It fails if the command lacks the flag, or if the flag already has a more specific completion.
	_ = cmd.RegisterFlagCompletionFunc(flag, cobra.FixedCompletions(words, cobra.ShellCompDirectiveNoFileComp))
}

// WordsOf lists the values of a protobuf enum as they are written in a flag. It omits 0, and stops at the first gap.
func WordsOf(names map[int32]string) (words []string) {
	for i := int32(1); names[i] != ""; i++ {
		words = append(words, strings.ToLower(names[i]))
	}
	return words
}
