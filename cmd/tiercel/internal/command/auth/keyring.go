package auth

import (
	"errors"
	"os"
	"strings"

	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/internal/atomicfile"
	"tiercel/internal/trust/keyring"
)

func keyringCommand() *cli.Command {
	return cli.Group(&cli.Command{
		Use:   "keyring",
		Short: "Create, rotate and retire the keys that encrypt content",
		Long: `Edits the file that 'tiercel server --keyring FILE' reads. Give the same file to every node,
outside its data directory. Servers reload it within seconds of a change, and a new version
becomes active when all reachable nodes have it.

Keep a copy in a safe place. Backups do not contain the keys, and encrypted content cannot
be read without them.

The file is a YAML list with one entry for each version of a key. A secret is 32 bytes in base64.
'tiercel server --keyring-command' expects the same list, or its JSON form, on standard output.

  - {name: default, version: 1, secret: 3q2+…}
  - {name: research, version: 1, tenants: [acme], secret: Zm9v…}`,
		Example: `  tiercel security keyring create keyring.yaml
  tiercel server --keyring keyring.yaml
  tiercel security keyring ls`,
	}, createKeyringCommand(), rotateKeyringCommand(), listKeyringCommand(), rewriteCommand())
}

const keyringHeader = "# Encryption keys of Tiercel. Delete a line only if " +
	"'tiercel security keyring ls' shows it as retired.\n"

func createKeyringCommand() *cli.Command {
	return addVersionCommand(&cli.Command{
		Use: "create FILE", Short: "Create a keyring, or add a named key to one",
		Long: `Creates FILE with a random default key, which serves all tenants. Only its owner can read the
file. With --name it adds a key for the listed tenants, which encoding rules and S3 requests
(SSE-KMS) can name. It never replaces a key.`,
		Example: "  tiercel security keyring create keyring.yaml\n" +
			"  tiercel security keyring create keyring.yaml --name research --tenants acme,lab",
	}, true)
}

func rotateKeyringCommand() *cli.Command {
	return addVersionCommand(&cli.Command{
		Use: "rotate FILE", Short: "Add a new version of a key",
		Long: `Adds a random version to a key, and keeps the older ones. It encrypts new content once all
reachable nodes have the file. 'tiercel security keyring rewrite' applies it to existing content.`,
		Example: "  tiercel security keyring rotate keyring.yaml\n" +
			"  tiercel security keyring rotate keyring.yaml --name research",
	}, false)
}

// addVersionCommand completes a command that adds the first version of a key, or a further one.
func addVersionCommand(cmd *cli.Command, first bool) *cli.Command {
	name := cmd.Flags().String("name", model.DefaultKeyName, "`NAME` of the key")
	tenants := cmd.Flags().StringSlice("tenants", nil, "`TENANTS` that may use a named key; * stands for all")
	return cli.Local(cmd, func(c *cli.Call) error {
		if first && *name != model.DefaultKeyName && len(*tenants) == 0 {
			return cli.Usagef("list the --tenants that may use the key, such as --tenants default, or '*' for all")
		}
		v, err := addVersion(c.Args[0], *name, *tenants, first)
		if err == nil {
			c.Notef("give %s to every node (--keyring), and keep a copy: encrypted content is lost without it",
				c.Args[0])
		}
		return c.Result(showVersion(v), err, "added key %s version %d (fingerprint %v)\n", v.Name, v.Number, v.ID)
	})
}

// addVersion appends a random version of a key to a keyring file. first says that the key must be new. It holds a lock,
// because a lost concurrent edit could lose a key that is already in use.
func addVersion(path, name string, tenants []string, first bool) (v keyring.Version, err error) {
	path, unlock, err := atomicfile.Lock(path)
	if err != nil {
		return v, model.Errorf(model.CodeUnavailable, "", "the keyring cannot be locked against other edits: %w", err)
	}
	defer unlock()
	text, ring, err := readKeyring(path)
	if first && model.CodeOf(err) == model.CodeNotFound {
		text = []byte(keyringHeader)
		err = nil
		// A new keyring always gets the default key, too.
		if name != model.DefaultKeyName {
			text, ring, err = keyring.Append(text, model.DefaultKeyName, 1, nil)
		}
	}
	// Versions begin at 1, so Number is 0 if the keyring has no such key.
	old := ring.Newest(name)
	switch {
	case err != nil:
		return v, err
	case first && old.Number != 0:
		return v, model.Errorf(model.CodeConflict, "",
			"%s already has the key %s; 'tiercel security keyring rotate' adds a version", path, name)
	case !first && old.Number == 0:
		return v, model.Errorf(model.CodeNotFound, "", "%s has no key %s; 'tiercel security keyring create' adds it",
			path, name)
	case len(tenants) == 0:
		tenants = old.Tenants
	}
	if text, ring, err = keyring.Append(text, name, old.Number+1, tenants); err != nil {
		return v, model.Errorf(model.CodeInvalidArgument, "", "the key cannot be appended to %s: %w", path, err)
	}
	mode := os.FileMode(0o600)
	if info, err := os.Stat(path); err == nil {
		mode = info.Mode().Perm() // the node's user may read it as a member of its group
	}
	return ring.Newest(name), atomicfile.Replace(path, text, mode)
}

func readKeyring(path string) (text []byte, ring keyring.Ring, err error) {
	text, err = os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil, model.Errorf(model.CodeNotFound, "", "there is no keyring %s", path)
	}
	if err == nil {
		ring, err = keyring.Parse(text)
	}
	if err != nil {
		return nil, nil, model.Errorf(model.CodeInvalidArgument, "", "keyring %s: %w", path, err)
	}
	return text, ring, nil
}

// shownVersion is an entry of a keyring without its secret.
type shownVersion struct {
	Name        string   `json:"name"`
	Version     uint32   `json:"version"`
	Fingerprint string   `json:"fingerprint"`
	Tenants     []string `json:"tenants"`
}

func showVersion(v keyring.Version) shownVersion {
	// The default key serves all tenants, and lists none in the file.
	if v.Name == model.DefaultKeyName {
		v.Tenants = []string{"*"}
	}
	return shownVersion{v.Name, v.Number, v.ID.String(), v.Tenants}
}

func listKeyringCommand() *cli.Command {
	cmd := cli.Client(&cli.Command{
		Use:   "ls [FILE]",
		Short: "List the cluster's keys with their bytes, or those in a file",
		Long: `Lists each version that the cluster knows, with the live content that it encrypts and its state:

  active       it encrypts new content
  replaced     content may still use it; see 'tiercel security keyring rewrite'
  in_backups   only backups may need it
  retired      it is safe to remove from the keyrings

With FILE it checks and lists that keyring, and calls no server. It never shows a secret.`,
		Example: "  tiercel security keyring ls\n  tiercel security keyring ls keyring.yaml",
	}, func(c *cli.Call) error {
		if len(c.Args) == 0 {
			account, err := keyAccount(c)
			return c.Show(account, err, func() { printKeyAccount(c, account) })
		}
		_, ring, err := readKeyring(c.Arg())
		var list []shownVersion
		for _, v := range ring {
			// The tenants of a key are those of its newest version.
			v.Tenants = ring.Newest(v.Name).Tenants
			list = append(list, showVersion(v))
		}
		return c.Show(map[string]any{"keys": list}, err, func() {
			for row, v := range cli.Table(c, "KEY\tVERSION\tFINGERPRINT\tTENANTS", list) {
				row(v.Name, v.Version, v.Fingerprint, strings.Join(v.Tenants, ","))
			}
		})
	})
	return cli.Offline(cmd)
}
