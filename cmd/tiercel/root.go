package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"tiercel/cmd/tiercel/internal/config"
)

type command = cobra.Command

func (a *app) rootCommand() *command {
	root := &command{
		Use:   "tiercel",
		Short: "A distributed file and object store that knows what data is worth",
		Long: `Tiercel stores files in tiers: critical data is durable on every replica before a write is
acknowledged, important data a moment later, rebuildable data has one copy on cheap disk.

Start a node with 'tiercel server', or a local test cluster with 'tiercel dev'. Then put,
get, ls, rm, mv and cp files. 'tiercel status' and 'tiercel workers' show the cluster's
state, 'tiercel explain' shows where files go and why, and 'tiercel config' and
'tiercel tier' change its settings. Commands find the server through --server or
TIERCEL_SERVER, and authenticate with --token or TIERCEL_TOKEN. They print tables, or JSON
with --output json or TIERCEL_OUTPUT=json.

Exit status: 0 done; 1 failed; 2 wrong usage or configuration. With --output json the reason
is the last line of standard error, in the API's format:
{"error":{"code":"not_found","message":"…"}}. Notes, for example about retries, come before
it as text; --quiet omits them.`,
		Example: `  tiercel dev --nodes 3
  tiercel put ./model /models/
  tiercel status --server http://127.0.0.1:8880
  tiercel config keys`,
		Args: unknownCommand,
		// Report an unknown command instead of its unknown flags.
		FParseErrWhitelist: cobra.FParseErrWhitelist{UnknownFlags: true},
		SilenceErrors:      true,
		SilenceUsage:       true,
		RunE:               missingSubcommand,
	}
	root.SetIn(a.stdin)
	root.SetOut(a.stdout)
	root.SetErr(a.stderr)
	root.SetFlagErrorFunc(explainFlag)
	a.addCommands(root)
	a.completeValues(root)
	checkTopics(root)
	return root
}

// addCommands adds all commands, in the groups that --help shows.
func (a *app) addCommands(root *command) {
	group := func(title string, commands ...*command) {
		root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
		for _, cmd := range commands {
			cmd.GroupID = title
		}
		root.AddCommand(commands...)
	}
	group("Run", a.serverCommand(), a.initCommand(), a.devCommand())
	group("Work with files", a.putCommand(), a.getCommand(), a.lsCommand(), a.rmCommand(), a.relocateCommand(false),
		a.relocateCommand(true), a.versioningCommand(), a.rollbackCommand(), a.lockCommand(),
		a.lifecycleCommand(), a.uploadsCommand())
	group("Watch the cluster", a.statusCommand(), a.workersCommand(), a.masterCommand(), a.jobsCommand(),
		a.eventsCommand(), a.replicationCommand(), a.explainCommand(), a.actorsCommand())
	group("Change the cluster", append(a.startCommands(), a.configCommand(), a.tierCommand(), a.quotaCommand(),
		a.linkCommand(), a.licenseCommand())...)
	group("Control access", a.tokenCommand(), a.keyCommand(), a.certsCommand(), a.auditCommand(), a.whoamiCommand())
	group("Back up and recover", a.backupCommand(), a.restoreCommand(), a.recoverCommand(), a.takeoverCommand(),
		a.fsckCommand())
	root.AddCommand(a.benchCommand(), a.simCommand(), a.versionCommand())
}

// explainFlag adds to pflag's complaint the flag that was probably meant.
func explainFlag(c *command, err error) error {
	if better := explainValue(err); better != nil {
		return better
	}
	var unknown *pflag.NotExistError
	if errors.As(err, &unknown) && strings.Trim(unknown.GetSpecifiedShortnames(), "0123456789") == "" &&
		unknown.GetSpecifiedShortnames() != "" {
		negative := fmt.Sprintf("%q is negative", "-"+unknown.GetSpecifiedShortnames())
		if c.CommandPath() == "tiercel quota set" {
			return errors.New(negative + "; 'tiercel quota remove TENANT' takes a limit away")
		}
		return errors.New(negative + ", and no flag")
	}
	if !errors.As(err, &unknown) || len(unknown.GetSpecifiedName()) < 2 {
		return err
	}
	var known []string
	c.Flags().VisitAll(func(f *pflag.Flag) { known = append(known, f.Name) })
	if near := config.Nearest(unknown.GetSpecifiedName(), known); near != "" {
		return fmt.Errorf("%w; did you mean --%s?", err, near)
	}
	return err
}

// wantArgs checks the number of arguments; most < 0: any number. names are the
// arguments as the usage line has them.
func wantArgs(least, most int, names string) cobra.PositionalArgs {
	return func(c *command, args []string) error {
		switch {
		case len(args) > max(0, most) && most >= 0 && c.HasAvailableSubCommands() &&
			nearestSubcommand(c, args[0]) != "":
			return fmt.Errorf("unknown command %q for %q; did you mean %s?", args[0], c.CommandPath(),
				nearestSubcommand(c, args[0]))
		case most == 0 && len(args) > 0 && c.HasAvailableSubCommands():
			return fmt.Errorf("unknown command %q for %q; there are %s", args[0], c.CommandPath(),
				strings.Join(subcommandsOf(c), ", "))
		case most == 0 && len(args) > 0:
			return fmt.Errorf("%q is unexpected: no arguments are taken", args[0])
		case len(args) < least:
			return fmt.Errorf("%s wanted, %s given", names, counted(len(args), "argument"))
		case most >= 0 && len(args) > most:
			return fmt.Errorf("%q is unexpected: only %s wanted", args[most], names)
		}
		return nil
	}
}

// checkTopics makes help for an unknown command a usage error.
func checkTopics(root *command) {
	root.InitDefaultHelpCmd()
	for _, help := range root.Commands() {
		if help.Name() != "help" {
			continue
		}
		help.Run = nil
		help.RunE = func(_ *command, args []string) error {
			topic, rest, err := root.Find(args)
			if err != nil || topic == nil {
				topic, rest = root, args
			}
			if len(rest) == 0 {
				return topic.Help()
			}
			return &usageError{err: noTopic(topic, rest[0]), hint: fmt.Sprintf("See '%s --help'.", topic.CommandPath())}
		}
	}
}

func noTopic(c *command, word string) error {
	near := nearestSubcommand(c, word)
	switch {
	case near != "":
		return fmt.Errorf("there is no subcommand %q of '%s'; did you mean %s?", word, c.CommandPath(), near)
	case !c.HasAvailableSubCommands():
		return fmt.Errorf("there is no subcommand %q: '%s' has none", word, c.CommandPath())
	}
	return fmt.Errorf("there is no subcommand %q of '%s'; there are %s", word, c.CommandPath(),
		strings.Join(subcommandsOf(c), ", "))
}

// nearestSubcommand returns the subcommand of c that is most similar to word, or "".
func nearestSubcommand(c *command, word string) string { return config.Nearest(word, subcommandsOf(c)) }

func subcommandsOf(c *command) (names []string) {
	for _, below := range c.Commands() {
		if below.IsAvailableCommand() {
			names = append(names, below.Name())
		}
	}
	return names
}

func counted(n int, noun string) string {
	if n == 0 {
		return "no " + noun
	}
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// variable is the value of an environment variable, or "".
func (a *app) variable(name string) string {
	for _, pair := range a.environ {
		if value, ok := strings.CutPrefix(pair, name+"="); ok {
			return value
		}
	}
	return ""
}
