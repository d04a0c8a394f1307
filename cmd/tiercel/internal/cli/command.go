package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	tiercel "tiercel/clients/go"
	"tiercel/cmd/tiercel/internal/login"
	"tiercel/node/localnode"
)

// Command is a command or subcommand. Its usage line (Use) determines how many arguments it takes.
type Command = cobra.Command

// Call is one run of a command. It is also the writer for the command's result; see Write.
type Call struct {
	*App
	Args  []string
	JSON  bool // --output json
	Quiet bool // --quiet
	Jobs  int  // --jobs

	Conn    *tiercel.Client // nil unless the command calls a server
	Options tiercel.Options // of Conn
	Raw     json.RawMessage // a response as the server sent it; see KeepRaw

	cmd        *Command
	localToken string         // of the local node, if that is the server
	login      *login.Session // nil unless Conn uses a saved login
	writeErr   error

	localSkipped error // why a node of this machine could not be used
}

// synonyms has the aliases of all subcommands with these names.
var synonyms = map[string][]string{"ls": {"list"}, "rm": {"remove", "delete"}}

// addSynonyms adds the aliases to a subcommand. Commands directly below the root, such as 'tiercel rm', get none.
func addSynonyms(c *Command) {
	if c.HasParent() && c.Parent().HasParent() {
		c.Aliases = append(c.Aliases, synonyms[c.Name()]...)
	}
}

// Plain completes a command that has no common flags: it sets the check of its arguments, and run as its body. Local,
// Client and Tenant each build on the previous one.
func Plain(cmd *Command, run func(*Call) error, subcommands ...*Command) *Command {
	if cmd.Args == nil {
		cmd.Args = checkArguments
	}
	cmd.AddCommand(subcommands...)
	cmd.RunE = func(cmd *Command, args []string) error {
		c := &Call{App: AppOf(cmd), Args: args, cmd: cmd}
		if err := c.readFlags(); err != nil {
			return err
		}
		err := run(c)
		// ErrReported means that the reason is in the output. If that could not be written, the user would see none.
		if c.writeErr != nil && (err == nil || errors.Is(err, ErrReported)) {
			return fmt.Errorf("cannot write the result: %w", c.writeErr)
		}
		return err
	}
	return cmd
}

// Group completes a command that only groups subcommands.
func Group(cmd *Command, subcommands ...*Command) *Command {
	return Plain(cmd, func(*Call) error { return missingSubcommand(cmd, nil) }, subcommands...)
}

// Listing adds the subcommand ls to a complete command that lists something when it has no subcommand.
func Listing(cmd *Command) *Command {
	ls := &Command{
		Use: "ls", Long: cmd.Long, Args: checkArguments, RunE: cmd.RunE, Annotations: map[string]string{listing: ""},
	}
	// Both commands share the same flag objects, so ls sets the variables that the body of cmd reads.
	ls.Flags().AddFlagSet(cmd.Flags())
	cmd.AddCommand(ls)
	return cmd
}

// listing is the annotation of the subcommands that Listing adds.
const listing = "listing"

// describeListing writes the help of such a subcommand. Its full name is known only when the tree is complete.
func describeListing(c *Command) {
	if _, ok := c.Annotations[listing]; ok {
		c.Short = "List them, as '" + c.Parent().CommandPath() + "' does"
		c.Example = "  " + c.CommandPath()
	}
}

// Local completes a command that has --output and calls no server.
func Local(cmd *Command, run func(*Call) error, subcommands ...*Command) *Command {
	cmd.Flags().StringP("output", "o", "table",
		"`FORM` of the result: table or json; commands that call a server also read TIERCEL_OUTPUT")
	return Plain(cmd, run, subcommands...)
}

// Client completes a command that calls a server: it adds the client's flags, and opens and closes Call.Conn. The
// command rejects --tenant and ignores TIERCEL_TENANT.
func Client(cmd *Command, run func(*Call) error, subcommands ...*Command) *Command {
	addClientFlags(cmd.Flags())
	return Local(cmd, func(c *Call) error {
		if err := c.connect(); err != nil {
			return err
		}
		defer c.login.Close()
		defer c.Conn.Close()
		// resolveURLs turns tiercel:// URLs among the arguments into paths. The explain functions add to an error of
		// authentication why no saved login or local token was used.
		c.resolveURLs()
		return c.explainLocal(c.explainLogin(run(c)))
	}, subcommands...)
}

// OptionalClient is Client for a command that also works while the node of this machine is stopped. Call.Conn is then
// nil.
func OptionalClient(cmd *Command, run func(*Call) error) *Command {
	addClientFlags(cmd.Flags())
	return Local(cmd, func(c *Call) error {
		switch err := c.connect(); {
		case errors.Is(err, localnode.ErrStopped):
			return run(c)
		case err != nil:
			return err
		}
		defer c.login.Close()
		defer c.Conn.Close()
		return run(c)
	})
}

// Tenant is Client for a command that works on the files of a tenant, and so takes --tenant.
func Tenant(cmd *Command, run func(*Call) error, subcommands ...*Command) *Command {
	Client(cmd, run, subcommands...).Flags().Lookup("tenant").Hidden = false
	return cmd
}

// Writes marks a client command that reads only in order to write. Its help and its errors do not offer --allow-stale,
// because its write needs a master anyway.
func Writes(cmd *Command) *Command {
	cmd.Flags().Lookup("allow-stale").Hidden = true
	return cmd
}

// Offline marks a client command that reads files instead of calling a server if it gets an argument or one of these
// flags. It then works while the node of this machine is stopped, and must not use Call.Conn.
func Offline(cmd *Command, flags ...string) *Command {
	cmd.Flags().Lookup("server").Annotations = map[string][]string{offlineWith: flags}
	return cmd
}

// offlineWith is the annotation that Offline adds to --server.
const offlineWith = "offline-with"

// isOffline reports whether this run calls no server; see Offline.
func (c *Call) isOffline() bool {
	flags, marked := c.Flags().Lookup("server").Annotations[offlineWith]
	return marked && (len(c.Args) > 0 || slices.ContainsFunc(flags, c.Changed))
}

// Context returns a context that the first interrupt cancels.
func (c *Call) Context() context.Context { return c.cmd.Context() }

// Flags returns the command's flags.
func (c *Call) Flags() *pflag.FlagSet { return c.cmd.Flags() }

// Changed reports whether a flag was given on the command line.
func (c *Call) Changed(flag string) bool { return c.Flags().Changed(flag) }

// Arg returns the optional first argument, or "".
func (c *Call) Arg() string { return cmp.Or(c.Args[:min(1, len(c.Args))]...) }

// Sleep waits for d. It returns the context's error if that is cancelled first.
func Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}
