package auth

import (
	"bufio"
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
	"tiercel/internal/trust/audit"
	"tiercel/internal/trust/tokens"
)

// This file has the commands of 'tiercel security token-file'. They work on local files, and need no running node. The
// token file holds only the hash of each token, so the secret is printed once, by create, and is stored nowhere.
//
// The same file also holds S3 keys, whose commands (key.go) share several functions with these. Their parameter kind is
// the word "token" or "key", for use in messages.

// preferClusterNote follows the creation of an entry in the file. Its argument is the kind.
const preferClusterNote = "the file is for bootstrap and emergencies; for people and jobs, " +
	"use 'tiercel access %s create'"

// maxTokenInputBytes limits what the command hash reads.
const maxTokenInputBytes = 4096

// fileCommand adds --file and --output to a command that reads or edits the token file, and sets run as its body.
//
// These commands keep their former top-level names, "token" and "key", which a newcomer is likely to try for the
// cluster's credentials. Where a call looks like that mistake, the command points to 'tiercel access'.
func fileCommand(cmd *cli.Command, run func(c *cli.Call, file string) error) *cli.Command {
	file := cmd.Flags().String("file", "./tokens.yaml", "token `FILE`, as for 'tiercel server --auth-tokens'")

	// One sign of the mistake is a listing of the default file where there is none. The hint is only a note: the
	// command still runs, and reports the missing file. For create, a missing file is normal.
	cli.Local(cmd, func(c *cli.Call) error {
		_, statErr := os.Stat(*file)
		listsDefaultFile := cmd.Name() == "ls" && !c.Changed("file")
		if listsDefaultFile && statErr != nil {
			c.Notef("%s", clusterHint(cmd))
		}
		return run(c, *file)
	})

	// The other is a wrong number of arguments, as in "token create NAME". cli.Local has set the check that is
	// wrapped here.
	checkArguments := cmd.Args
	cmd.Args = func(cmd *cli.Command, args []string) error {
		if err := checkArguments(cmd, args); err != nil {
			return fmt.Errorf("%w\n%s", err, clusterHint(cmd))
		}
		return nil
	}
	return cmd
}

// clusterHint returns a sentence that names the counterpart of cmd for the cluster's credentials.
func clusterHint(cmd *cli.Command) string {
	kind := "token"
	if cmd.Parent().Name() == "key" { // the other parent is token-file
		kind = "key"
	}
	return fmt.Sprintf("this command is for a node's token file; for the cluster's %ss and your own, use "+
		"'tiercel access %[1]s %s'", kind, cmd.Name())
}

// tokenCommand returns the group 'token-file'.
func tokenCommand() *cli.Command {
	return cli.Group(&cli.Command{
		Use:   "token-file",
		Short: "Edit a node's token file, for bootstrap and emergencies; otherwise use 'access token'",
		Long: `Edits the YAML file that 'tiercel server --auth-tokens FILE' reads. The file holds
only hashes; a token is shown once, when it is created. Give the same file to
every node: servers reload it within seconds of a change, without a restart.

The file is for the first admin and for emergencies. These commands neither see nor revoke
the tokens that the cluster stores: 'tiercel access token' does.

` + rightsHelp + `

A tenant's token reaches only that tenant. A cluster token with the role read-only or
read-write sees status, workers, jobs, metrics and the files of the default tenant.

The format of the file, which allows no other fields:

  tokens:
    - name: trainer          # unique; goes into logs
      role: read-write       # a role, grants, or both
      grants: [{prefix: /models/, actions: [read, write]}]
      principal: training    # in bucket policies; default: the name
      tenant: acme           # or "cluster: true"
      expires: 2027-01-31    # a day or a time, or left out
      sha256: 5f0c…          # as 'tiercel security token-file hash' prints it

` + audit.Help,
		Example: `  tiercel security token-file create --name ops --role admin --cluster
  tiercel server --auth-tokens tokens.yaml
  TIERCEL_TOKEN=tiercel_… tiercel status`,
	}, createTokenCommand(), listTokensCommand(), revokeTokenCommand(), reinstateCommand(), hashTokenCommand())
}

func createTokenCommand() *cli.Command {
	var entry access.Entry // the flags fill it
	var flags entryFlags
	cmd := fileCommand(&cli.Command{
		Use:   "create --name NAME (--role ROLE | --grant GRANT) (--tenant TENANT | --cluster)",
		Short: "Create a token, add its hash to the file and show it once",
		Long: `Generates a random token, adds its hash to the file, which is created if needed, and prints
the token alone to standard output. It cannot be shown again.

` + rightsHelp,
		Example: `  tiercel security token-file create --name ops --role admin --cluster
  tiercel security token-file create --name ci --role read-only --tenant acme --expires 2027-01-31
  TIERCEL_TOKEN=$(tiercel security token-file create --name me --role read-write --tenant acme)`,
	}, func(c *cli.Call, file string) error {
		if err := flags.complete(&entry, "token"); err != nil {
			return err
		}
		return createToken(c, file, entry)
	})
	flags.addTo(cmd, &entry, "token")
	return cmd
}

// createToken generates a secret for an entry, adds the entry to the file, and prints the secret.
func createToken(c *cli.Call, file string, entry access.Entry) error {
	secret, err := access.NewSecret(rand.Reader)
	if err != nil {
		return err
	}
	if entry.Hash, err = access.HashOf(secret); err != nil {
		return err
	}
	// Any problem of the entry comes from the flags, so it counts as wrong usage.
	if problems := entry.Check(); len(problems) > 0 {
		return cli.Usage(errors.Join(problems...))
	}
	// Write the file before the secret is printed, so that nobody gets a token that was not stored.
	if err := tokens.Add(file, entry); err != nil {
		return err
	}

	remark := entry.Warning() // about rights that differ from what the role's name suggests, or ""
	if c.JSON {
		return c.PrintJSON(map[string]any{
			"name": entry.Name, "role": entry.Role, "tenant": entry.Tenant, "cluster": entry.Cluster, "file": file,
			"token": secret, "remark": remark,
		})
	}
	// Standard output gets only the secret, so that a shell can assign it to a variable.
	c.Notef("added %s to %s; keep the token, it is not shown again", entry.Name, file)
	c.Notef(preferClusterNote, "token")
	if remark != "" {
		c.Notef("note: %s: %s", entry.Name, remark)
	}
	return c.Printf("%s\n", secret)
}

// entryFlags holds the flags of a new token or key that must be parsed before they can be stored in its entry.
type entryFlags struct {
	rights  rightsFlags // --role and --grant
	expires string
}

// addTo adds all flags of a new token or key to cmd. Those that need no parsing write directly into entry.
func (f *entryFlags) addTo(cmd *cli.Command, entry *access.Entry, kind string) {
	f.rights.addTo(cmd)
	flags := cmd.Flags()
	flags.StringVar(&entry.Name, "name", "", "`NAME` of the "+kind+" in logs; unique in the file")
	flags.StringVar(&entry.PrincipalName, "principal", "",
		"`NAME` of its principal in bucket policies and the audit log (default: --name)")
	flags.StringVar(&entry.Tenant, "tenant", "", "bound to this `TENANT`")
	flags.BoolVar(&entry.Cluster, "cluster", false, "bound to the cluster")
	flags.StringVar(&f.expires, "expires", "", expiresUsage+" (default: never)")
}

// complete stores the rights and the expiry in entry, and checks that the required flags were given.
func (f *entryFlags) complete(entry *access.Entry, kind string) (err error) {
	entry.Role = model.Role(f.rights.role)
	if entry.Grants, err = f.rights.parseGrants(); err != nil {
		return err
	}
	if entry.Expires, err = parseExpiry(f.expires, time.Now()); err != nil {
		return cli.Usagef("--expires: %w", err)
	}
	if entry.Name == "" {
		return cli.Usagef("give the %s a --name, which goes into logs", kind)
	}
	// Exactly one of the two is required. There is no default, so a forgotten --tenant never gives a credential of the
	// whole cluster.
	hasTenant := entry.Tenant != ""
	if hasTenant == entry.Cluster {
		return cli.Usagef("give either --tenant TENANT, to bind the %s to one tenant, or --cluster", kind)
	}
	return nil
}

// parseExpiry parses a day, a time in RFC 3339, or a duration from now such as 90d. A day means its first moment in
// UTC, so today is in the past. It returns the time in UTC and in whole seconds, and an error unless that is in the
// future. An empty text means never, and gives the zero time.
func parseExpiry(text string, now time.Time) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	var at time.Time
	if span, isSpan := cli.ParseSpan(text); isSpan {
		at = now.Add(span)
	} else {
		var err error
		if at, err = tokens.ParseTime(text); err != nil {
			// The error of ParseTime names the two forms that it accepts. This adds the third.
			return at, fmt.Errorf("%w, nor a duration from now, such as 90d or 12h", err)
		}
	}
	if !at.After(now) {
		return at, fmt.Errorf("%q is in the past", text)
	}
	return at.UTC().Truncate(time.Second), nil
}

// shownToken is an entry of the file as ls shows it. It has neither a secret nor a hash.
type shownToken struct {
	Name      string      `json:"name"`
	Principal string      `json:"principal"`
	Role      model.Role  `json:"role"`
	Grants    []api.Grant `json:"grants"`
	Tenant    string      `json:"tenant"` // empty if it is bound to the cluster
	Cluster   bool        `json:"cluster"`
	Expires   *time.Time  `json:"expires"` // nil: never
	Expired   bool        `json:"expired"`
	Remark    string      `json:"remark"` // a warning about its rights, or empty
}

func showToken(entry *access.Entry) shownToken {
	shown := shownToken{
		Name: entry.Name, Principal: entry.Principal().Name, Role: entry.Role, Grants: apiGrants(entry.Grants),
		Tenant: entry.Tenant, Cluster: entry.Cluster, Expired: entry.Expired(time.Now()), Remark: entry.Warning(),
	}
	if !entry.Expires.IsZero() {
		shown.Expires = &entry.Expires
	}
	return shown
}

func listTokensCommand() *cli.Command {
	return fileCommand(&cli.Command{
		Use: "ls", Short: "Check a token file and list its tokens",
		Long: `Reads the file as a server would, reports all errors in it, and shows the
tokens by name: their roles, what they are bound to and when they expire. It shows no
secrets.`,
		Example: "  tiercel security token-file ls\n" +
			"  tiercel security token-file ls --file /etc/tiercel/tokens.yaml --output json",
	}, func(c *cli.Call, file string) error {
		table, err := tokens.Read(file)
		if err != nil {
			return err
		}
		list := []shownToken{} // not nil, so that JSON has [] and not null for a file without tokens
		for _, entry := range table.Entries() {
			list = append(list, showToken(&entry))
		}
		return c.Show(map[string]any{"tokens": list}, nil, func() { printTokens(c, list) })
	})
}

// printTokens prints a table of tokens, and then their warnings as notes.
func printTokens(c *cli.Call, list []shownToken) {
	// Table yields each item of list, together with a function that adds its row.
	for addRow, token := range cli.Table(c, "NAME\tROLE\tBOUND TO\tEXPIRES", list) {
		expires := "never"
		if token.Expires != nil {
			expires = token.Expires.UTC().Format(time.RFC3339)
		}
		if token.Expired {
			expires += ", expired"
		}
		addRow(token.Name, formatRights(string(token.Role), token.Grants), access.Binding(token.Tenant), expires)
	}
	// The table is written when its loop ends, so a note from within that loop would precede it.
	for _, token := range list {
		if token.Remark != "" {
			c.Notef("note: %s: %s", token.Name, token.Remark)
		}
	}
}

func revokeTokenCommand() *cli.Command {
	return fileCommand(&cli.Command{
		Use: "revoke NAME", Aliases: []string{"rm"},
		Short: "Remove a token from the file; servers that read it reject the token within seconds",
		Long: `Removes the token of that name from the file. Each node reads its own copy: give the file to
all of them, or the token stays valid on nodes with the old file. A node's audit log records
the reload ('tiercel security audit --action "reload tokens"') and later uses of the token
('tiercel security audit --outcome unauthenticated').

A node that has seen the removal keeps rejecting the token, even if an older file returns.

It does not revoke a token that the cluster stores: 'tiercel access token revoke' does.`,
		Example: "  tiercel security token-file revoke trainer\n" +
			"  tiercel security token-file revoke trainer --file /etc/tiercel/tokens.yaml",
	}, func(c *cli.Call, file string) error {
		err := tokens.Remove(file, c.Arg())
		return showRevoked(c, "token", file, err)
	})
}

// showRevoked reports that the entry named by the command's argument was removed from a file. If err, the result of the
// removal, is not nil, it only returns that.
//
// The operator may be responding to a leak, and must not think that this command has finished the job. So the remark
// names what stays valid: the entry in other copies of the file, and a credential of that name in the cluster.
func showRevoked(c *cli.Call, kind, file string, err error) error {
	remark := fmt.Sprintf("nodes that read %s refuse it within seconds; give the file to nodes that read another "+
		"copy. '%s ls --file %[1]s' lists the rest. If the cluster stores a %[3]s of this name, it stays "+
		"valid until 'tiercel access %[3]s revoke %[4]s'", file, tokens.Command(kind), kind, c.Arg())
	return c.Show(map[string]any{"name": c.Arg(), "file": file, "revoked": true, "remark": remark}, err, func() {
		fmt.Fprintf(c, "revoked %s in %s\n", c.Arg(), file)
		c.Notef("note: %s", remark)
	})
}

// reinstateCommand has no --file, because it does not change the token file. It changes the list of revoked credentials
// that each node keeps in its own data directory.
func reinstateCommand() *cli.Command {
	var dir string
	cmd := cli.Local(&cli.Command{
		Use:   "reinstate NAME…",
		Short: "Let a node accept a token or key again that was removed by mistake",
		Long: `A node remembers each token and key that has left its token file, and each former root key. It
rejects them if they return, so that the rollback of a deployment does not revive a leaked
credential. The status then shows the warning revoked_credential, with their names.

If the removal was a mistake, put the credential back, and let the nodes read it. Run this on
the machine of each node that warns of it. The root key has the name "root". Then restart the
node, or send it SIGHUP if it has a token file.

It reinstates only the secret that the node's settings have now.`,
		Example: "  tiercel security token-file reinstate trainer ci\n" +
			"  tiercel security token-file reinstate root --data-dir /var/lib/tiercel",
	}, func(c *cli.Call) error {
		err := tokens.Reinstate(dir, c.Args...)
		return c.Show(map[string]any{"reinstated": c.Args, "data_dir": dir}, err, func() {
			fmt.Fprintf(c, "reinstated %s in %s\n", strings.Join(c.Args, ", "), dir)
			c.Notef("restart the node, or send it SIGHUP if it has a token file")
		})
	})
	cmd.Flags().StringVar(&dir, "data-dir", cmp.Or(os.Getenv("TIERCEL_DATA_DIR"), "./tiercel-data"),
		"`DIR` of the node; TIERCEL_DATA_DIR replaces the default")
	return cmd
}

func hashTokenCommand() *cli.Command {
	return cli.Plain(&cli.Command{
		Use: "hash", Short: "Read a token from standard input and print its hash for a token file",
		Long: `Reads one token of the form that 'tiercel security token-file create' makes from standard input and
prints its hash, for token files that another tool writes.`,
		Example: "  printf %s \"$TIERCEL_TOKEN\" | tiercel security token-file hash",
	}, func(c *cli.Call) error {
		// The token is no argument, because other local users can read a command line.
		text, err := bufio.NewReader(io.LimitReader(c.Stdin, maxTokenInputBytes)).ReadString('\n')
		if err != nil && !errors.Is(err, io.EOF) { // the line need not end with a line break
			return err
		}
		hash, err := access.HashOf(strings.TrimSpace(text))
		return c.Result(hash, err, "%s\n", hash)
	})
}
