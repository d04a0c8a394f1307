package auth

import (
	"crypto/rand"
	"errors"

	"tiercel/cluster/access"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/internal/trust/tokens"
)

func keyCommand() *cli.Command {
	return cli.Group(&cli.Command{
		Use:   "key",
		Short: "Edit S3 keys in a node's token file, for emergencies; otherwise use 'access key'",
		Long: `Edits the YAML file that 'tiercel server --auth-tokens FILE' reads, which also holds the
tokens of the HTTP API. A key is a pair: the access key identifies the client, and the
secret key signs its requests. The server must know the secret to check a signature, so the
file holds it, and no other user of the machine may read the file. Give the same file to
every node: servers reload it within seconds of a change.

These commands neither see nor revoke the keys that the cluster stores: 'tiercel access key'
does. Rights, tenants and the cluster mean the same as for tokens ('tiercel security token-file --help').
Without authentication the access key and the secret key are both tiercel-dev.`,
		Example: `  tiercel security token-file key create --name backup --role read-write --tenant acme
  tiercel security token-file key ls
  tiercel security token-file key revoke backup`,
	}, createKeyCommand(), listKeysCommand(), revokeKeyCommand())
}

func createKeyCommand() *cli.Command {
	var f entryFlags
	var k access.Key
	cmd := fileCommand(&cli.Command{
		Use:   "create --name NAME (--role ROLE | --grant GRANT) (--tenant TENANT | --cluster)",
		Short: "Create a key, add it to the file and show it",
		Long: `Generates a random key pair, adds it to the file, which is created if needed, and prints two
lines that set environment variables in a shell.`,
		Example: `  tiercel security token-file key create --name backup --role read-write --tenant acme
  tiercel security token-file key create --name ci --role read-only --cluster --expires 90d --output json`,
	}, func(c *cli.Call, file string) error {
		if err := f.complete(&k.Entry, "key"); err != nil {
			return err
		}
		var err error
		if k.Access, k.Secret, err = access.NewKey(rand.Reader); err != nil {
			return err
		}
		if problems := k.Check(); len(problems) > 0 {
			return cli.Usage(errors.Join(problems...))
		}
		if err := tokens.AddKey(file, k); err != nil {
			return err
		}
		if c.JSON {
			return c.PrintJSON(map[string]any{
				"name": k.Name, "role": k.Role, "tenant": k.Tenant, "cluster": k.Cluster, "file": file,
				"access_key": k.Access, "secret_key": k.Secret,
			})
		}
		c.Notef("added %s to %s", k.Name, file)
		c.Notef(preferClusterNote, "key")
		if remark := k.Warning(); remark != "" {
			c.Notef("note: %s: %s", k.Name, remark)
		}
		return c.Printf(keyVariables, k.Access, k.Secret)
	})
	f.addTo(cmd, &k.Entry, "key")
	cmd.Flags().Lookup("role").Usage = "`ROLE`: read-only, read-write or admin"
	cmd.Flags().Lookup("cluster").Usage += ": the files of the default tenant"
	return cmd
}

// shownKey is a key as list shows it.
type shownKey struct {
	shownToken
	AccessKey string `json:"access_key"`
}

func listKeysCommand() *cli.Command {
	return fileCommand(&cli.Command{
		Use: "ls", Short: "Show the keys in a file, without their secrets",
		Long: "Shows the keys by name: their access keys, roles, what they are bound to and when they expire.",
		Example: "  tiercel security token-file key ls\n" +
			"  tiercel security token-file key ls --file /etc/tiercel/tokens.yaml --output json",
	}, func(c *cli.Call, file string) error {
		table, err := tokens.Read(file)
		if err != nil {
			return err
		}
		list := []shownKey{}
		// plain is for the table, which has no column for the access key, and so shows it after the name.
		plain := []shownToken{}
		for _, k := range table.Keys() {
			t := showToken(&k.Entry)
			list = append(list, shownKey{t, k.Access})
			t.Name += " " + k.Access
			plain = append(plain, t)
		}
		return c.Show(map[string]any{"keys": list}, nil, func() { printTokens(c, plain) })
	})
}

func revokeKeyCommand() *cli.Command {
	return fileCommand(&cli.Command{
		Use: "revoke NAME", Aliases: []string{"rm"},
		Short: "Remove a key from the file; servers that read it reject the key within seconds",
		Long: `Removes the key of that name from the file. Each node reads its own copy: give the file to
all of them. It does not revoke a key that the cluster stores: 'tiercel access key revoke' does.`,
		Example: "  tiercel security token-file key revoke backup",
	}, func(c *cli.Call, file string) error {
		return showRevoked(c, "key", file, tokens.RemoveKey(file, c.Arg()))
	})
}
