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

// fileNote follows the creation of a "token" or "key".
const fileNote = "the file is for bootstrap and emergencies; for people and jobs, use 'tiercel access %s create'"

// fileCommand completes a command that reads or edits the token file.
func fileCommand(cmd *cli.Command, run func(c *cli.Call, file string) error) *cli.Command {
	file := cmd.Flags().String("file", "./tokens.yaml", "token `FILE`, as for 'tiercel server --auth-tokens'")
	cli.Local(cmd, func(c *cli.Call) error {
		if _, err := os.Stat(*file); err != nil && cmd.Name() == "ls" && !c.Changed("file") {
			c.Notef("%s", clusterHint(cmd))
		}
		return run(c, *file)
	})
	checkArguments := cmd.Args
	cmd.Args = func(cmd *cli.Command, args []string) error {
		if err := checkArguments(cmd, args); err != nil {
			return fmt.Errorf("%w\n%s", err, clusterHint(cmd))
		}
		return nil
	}
	return cmd
}

// clusterHint names the command that a newcomer means with the former names of these commands, token and key.
func clusterHint(cmd *cli.Command) string {
	kind := "token"
	if cmd.Parent().Name() == "key" {
		kind = "key"
	}
	return fmt.Sprintf("this command is for a node's token file; for the cluster's %ss and your own, use "+
		"'tiercel access %[1]s %s'", kind, cmd.Name())
}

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
	var (
		e access.Entry
		f entryFlags
	)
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
		if err := f.complete(&e, "token"); err != nil {
			return err
		}
		secret, err := access.NewSecret(rand.Reader)
		if err != nil {
			return err
		}
		if e.Hash, err = access.HashOf(secret); err != nil {
			return err
		}
		if problems := e.Check(); len(problems) > 0 {
			return cli.Usage(errors.Join(problems...))
		}
		if err := tokens.Add(file, e); err != nil {
			return err
		}
		if c.JSON {
			return c.PrintJSON(map[string]any{
				"name": e.Name, "role": e.Role, "tenant": e.Tenant, "cluster": e.Cluster, "file": file,
				"token": secret, "remark": e.Warning(),
			})
		}
		c.Notef("added %s to %s; keep the token, it is not shown again", e.Name, file)
		c.Notef(fileNote, "token")
		if remark := e.Warning(); remark != "" {
			c.Notef("note: %s: %s", e.Name, remark)
		}
		return c.Printf("%s\n", secret)
	})
	f.addTo(cmd, &e, "token")
	return cmd
}

// entryFlags are the flags that a new token and a new key share. In its methods, kind is "token" or "key".
type entryFlags struct {
	rights  rightsFlags
	expires string
}

func (f *entryFlags) addTo(cmd *cli.Command, e *access.Entry, kind string) {
	f.rights.addTo(cmd)
	flags := cmd.Flags()
	flags.StringVar(&e.Name, "name", "", "`NAME` of the "+kind+" in logs; unique in the file")
	flags.StringVar(&e.PrincipalName, "principal", "",
		"`NAME` of its principal in bucket policies and the audit log (default: --name)")
	flags.StringVar(&e.Tenant, "tenant", "", "bound to this `TENANT`")
	flags.BoolVar(&e.Cluster, "cluster", false, "bound to the cluster")
	flags.StringVar(&f.expires, "expires", "", expiresUsage+" (default: never)")
}

// complete sets the rights and expiry of an entry, and refuses one without a name or a scope.
func (f *entryFlags) complete(e *access.Entry, kind string) (err error) {
	e.Role = model.Role(f.rights.role)
	if e.Grants, err = f.rights.parseGrants(); err != nil {
		return err
	}
	switch e.Expires, err = parseExpiry(f.expires, time.Now()); {
	case err != nil:
		return cli.Usagef("--expires: %w", err)
	case e.Name == "":
		return cli.Usagef("give the %s a --name, which goes into logs", kind)
	case (e.Tenant != "") == e.Cluster:
		return cli.Usagef("give either --tenant TENANT, to bind the %s to one tenant, or --cluster", kind)
	}
	return nil
}

// parseExpiry parses an expiry. An empty text means never.
func parseExpiry(text string, now time.Time) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	at, err := tokens.ParseTime(text)
	if span, ok := cli.ParseSpan(text); ok {
		at, err = now.Add(span), nil
	}
	if err != nil {
		return at, fmt.Errorf("%w, nor a duration from now, such as 90d or 12h", err)
	}
	if !at.After(now) {
		return at, fmt.Errorf("%q is in the past", text)
	}
	return at.UTC().Truncate(time.Second), nil
}

// shownToken is a token as list shows it.
type shownToken struct {
	Name      string      `json:"name"`
	Principal string      `json:"principal"`
	Role      model.Role  `json:"role"`
	Grants    []api.Grant `json:"grants"`
	Tenant    string      `json:"tenant"`
	Cluster   bool        `json:"cluster"`
	Expires   *time.Time  `json:"expires"`
	Expired   bool        `json:"expired"`
	Remark    string      `json:"remark"`
}

func showToken(e *access.Entry) shownToken {
	t := shownToken{
		Name: e.Name, Role: e.Role, Tenant: e.Tenant, Cluster: e.Cluster, Expired: e.Expired(time.Now()),
		Principal: e.Principal().Name, Grants: apiGrants(e.Grants), Remark: e.Warning(),
	}
	if !e.Expires.IsZero() {
		t.Expires = &e.Expires
	}
	return t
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
		list := []shownToken{}
		for _, e := range table.Entries() {
			list = append(list, showToken(&e))
		}
		return c.Show(map[string]any{"tokens": list}, nil, func() { printTokens(c, list) })
	})
}

func printTokens(c *cli.Call, list []shownToken) {
	for row, t := range cli.Table(c, "NAME\tROLE\tBOUND TO\tEXPIRES", list) {
		expires := "never"
		if t.Expires != nil {
			expires = t.Expires.UTC().Format(time.RFC3339)
		}
		if t.Expired {
			expires += ", expired"
		}
		row(t.Name, formatRights(string(t.Role), t.Grants), access.Binding(t.Tenant), expires)
	}
	for _, t := range list {
		if t.Remark != "" {
			c.Notef("note: %s: %s", t.Name, t.Remark)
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
		return showRevoked(c, "token", file, tokens.Remove(file, c.Arg()))
	})
}

// showRevoked reports the removal of a "token" or "key" from a file, and what stays valid.
func showRevoked(c *cli.Call, kind, file string, err error) error {
	remark := fmt.Sprintf("nodes that read %s refuse it within seconds; give the file to nodes that read another "+
		"copy. '%s ls --file %[1]s' lists the rest. If the cluster stores a %[3]s of this name, it stays "+
		"valid until 'tiercel access %[3]s revoke %[4]s'", file, tokens.Command(kind), kind, c.Arg())
	return c.Show(map[string]any{"name": c.Arg(), "file": file, "revoked": true, "remark": remark}, err, func() {
		fmt.Fprintf(c, "revoked %s in %s\n", c.Arg(), file)
		c.Notef("note: %s", remark)
	})
}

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
		text, err := bufio.NewReader(io.LimitReader(c.Stdin, 4096)).ReadString('\n')
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		hash, err := access.HashOf(strings.TrimSpace(text))
		return c.Result(hash, err, "%s\n", hash)
	})
}
