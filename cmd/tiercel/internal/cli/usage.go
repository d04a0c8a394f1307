package cli

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"tiercel/node/config"
)

// Prepare completes the root command, which must have all its subcommands: streams, usage errors, shell completion and
// help topics. Run calls it.
func (a *App) Prepare(root *Command) *Command {
	root.SetIn(a.Stdin)
	root.SetOut(a.Stdout)
	root.SetErr(a.Stderr)
	root.Args = unknownCommand
	root.RunE = missingSubcommand
	// Report an unknown command instead of its unknown flags.
	root.FParseErrWhitelist = cobra.FParseErrWhitelist{UnknownFlags: true}
	root.SilenceErrors = true
	root.SilenceUsage = true
	root.SetFlagErrorFunc(ExplainFlag)
	root.SetUsageFunc(printUsage)
	walkCommands(root, addSynonyms)
	walkCommands(root, describeListing)
	completeValues(root)
	checkTopics(root)
	return root
}

// switchValues is what pflag prints after each flag that needs no value. That hides the flags that do need one.
const switchValues = "[=true|false]"

// printUsage prints cobra's usage text without switchValues. A template of our own would keep the linker from removing
// unused methods (13 MB).
func printUsage(c *Command) error {
	out := c.OutOrStderr()
	var usage strings.Builder
	c.SetOut(&usage)
	defer c.SetOut(out)
	if err := new(Command).UsageFunc()(c); err != nil {
		return err
	}
	_, err := fmt.Fprint(out, strings.ReplaceAll(usage.String(), switchValues, strings.Repeat(" ", len(switchValues))))
	return err
}

// flagsInUse matches the flags of a usage line, such as "--out FILE" and "[--yes]".
var flagsInUse = regexp.MustCompile(`[\[(]--[^\])]*[\])]|--\S+ \S+`)

// checkArguments checks the number of arguments against the usage line, in which [NAME] is optional and NAME… may be
// repeated.
func checkArguments(c *Command, args []string) error {
	names := argumentNames(c)
	repeats := strings.Contains(strings.Join(names, ""), "…")
	usage := c.Parent().CommandPath() + " " + c.Use
	switch {
	case len(args) < len(names) && !strings.HasPrefix(names[len(args)], "["):
		return fmt.Errorf("missing argument %s; usage: %s", strings.TrimSuffix(names[len(args)], "…"), usage)
	case len(args) <= len(names) || repeats:
		return nil
	// There are too many arguments. The first one may be a misspelled subcommand.
	case c.HasAvailableSubCommands() && (len(names) == 0 || nearestSubcommand(c, args[0]) != ""):
		return noSubcommand(c, args[0])
	}
	return fmt.Errorf("unexpected argument %q; usage: %s", args[len(names)], usage)
}

// SubcommandOrArgument is the Args function of a group that also accepts one argument, which its help does not show.
func SubcommandOrArgument(c *Command, args []string) error {
	switch len(args) {
	case 0:
		return missingSubcommand(c, nil)
	case 1:
		return nil
	}
	return noSubcommand(c, args[0])
}

// noSubcommand returns the error for a word that is not a subcommand of c.
func noSubcommand(c *Command, word string) error {
	return fmt.Errorf("unknown command %q for %q; %s", word, c.CommandPath(), Suggest(word, subcommandsOf(c)))
}

// Suggest returns a hint for an unknown word: the most similar choice, or else all choices.
func Suggest(word string, choices []string) string {
	if near := config.Nearest(word, choices); near != "" {
		return "did you mean " + near + "?"
	} else if len(choices) == 0 {
		return "it has no subcommands"
	}
	return "choose from " + strings.Join(choices, ", ")
}

// checkTopics makes help for an unknown command a usage error.
func checkTopics(root *Command) {
	root.InitDefaultHelpCmd()
	for _, help := range root.Commands() {
		if help.Name() != "help" {
			continue
		}
		help.Run = nil
		help.RunE = func(_ *Command, args []string) error {
			topic, rest, err := root.Find(args)
			if err != nil || topic == nil {
				topic = root
				rest = args
			}
			if len(rest) == 0 {
				return topic.Help()
			}
			hint := fmt.Sprintf("See '%s --help'.", topic.CommandPath())
			return &UsageError{Err: noSubcommand(topic, rest[0]), Hint: hint}
		}
	}
}

// nearestSubcommand returns the subcommand of c that is most similar to word, or "".
func nearestSubcommand(c *Command, word string) string { return config.Nearest(word, subcommandsOf(c)) }

func subcommandsOf(c *Command) (names []string) {
	for _, below := range c.Commands() {
		if below.IsAvailableCommand() {
			names = append(names, below.Name())
		}
	}
	return names
}
