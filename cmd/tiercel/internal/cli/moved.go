package cli

import (
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// Move makes a command of root a subcommand. to is its new full name, such as "cluster drain". The command's former
// name keeps working, but help and completion do not show it. Move does nothing if root lacks the command, as on
// Windows.
func Move(root *Command, former, to string) {
	path := strings.Fields(to)
	// The command is already defined under its new name. former may differ from that, and is only an alias.
	cmd := subcommand(root, path[len(path)-1])
	if cmd == nil {
		return
	}
	parent := root
	for _, name := range path[:len(path)-1] {
		parent = subcommand(parent, name)
	}
	root.RemoveCommand(cmd)
	cmd.GroupID = ""
	parent.AddCommand(cmd)
	// The root's annotations serve only as the table of former names.
	if root.Annotations == nil {
		root.Annotations = make(map[string]string)
	}
	root.Annotations[former] = to
}

func subcommand(c *Command, name string) *Command {
	for _, below := range c.Commands() {
		if below.Name() == name {
			return below
		}
	}
	return nil
}

// formerNames returns the former names of the commands that Move has moved, sorted.
func formerNames(root *Command) []string { return slices.Sorted(maps.Keys(root.Annotations)) }

// withCurrentNames returns a command line in which the former name of a moved command is replaced by its current one.
func withCurrentNames(root *Command, args []string) []string {
	if len(args) > 1 {
		last := len(args) - 1
		switch args[0] {
		case "help":
			return slices.Concat(args[:1], replaceFormerName(root, args[1:]))
		case cobra.ShellCompRequestCmd, cobra.ShellCompNoDescRequestCmd: // the last word is still being typed
			return slices.Concat(args[:1], replaceFormerName(root, args[1:last]), args[last:])
		}
	}
	return replaceFormerName(root, args)
}

func replaceFormerName(root *Command, args []string) []string {
	// Flags and their values may precede the name. A temporary tree with only the former names lets Cobra find it by
	// its own rules, so that both names have the same syntax.
	former := &Command{Args: cobra.ArbitraryArgs}
	for _, name := range formerNames(root) {
		former.AddCommand(&Command{Use: name})
	}
	found, rest, err := former.Find(args)
	if err != nil || found == former {
		return args
	}
	return slices.Concat(strings.Fields(root.Annotations[found.Name()]), rest)
}
