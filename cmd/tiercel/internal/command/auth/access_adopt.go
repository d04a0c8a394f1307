package auth

import (
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"tiercel/cluster/access"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
)

// maxSecretFileBytes is far above the longest secret key, so a file that is cut at this limit fails access.CheckPair.
const maxSecretFileBytes = 4096

// pairFlags name an existing key pair. No flag takes the secret itself, which other local users could then see.
type pairFlags struct{ accessKey, secretFile string }

func (p *pairFlags) addTo(cmd *cli.Command) {
	cmd.Long += `

--access-key adopts a key pair of another store, so that its applications need no new one. That
needs an admin of the cluster. Repeating the same command changes nothing.`
	cmd.Example += "\n  tiercel access key create app --role read-write --access-key app --secret-key-file app.secret"
	cmd.Flags().StringVar(&p.accessKey, "access-key", "", "adopt this existing access key `ID`")
	cmd.Flags().StringVar(&p.secretFile, "secret-key-file", "",
		"`FILE` with the secret key of --access-key; - is standard input")
}

func (p *pairFlags) given(c *cli.Call) bool {
	return c.Changed("access-key") || c.Changed("secret-key-file")
}

// adopt sends a request for a key with the pair of the flags.
func (p *pairFlags) adopt(c *cli.Call, r api.CredentialRequest) (err error) {
	if p.accessKey == "" || p.secretFile == "" {
		return cli.Usagef("give both --access-key and --secret-key-file")
	}
	r.AccessKey = p.accessKey
	if r.SecretKey, err = p.readSecret(c); err != nil {
		return cli.Usagef("--secret-key-file: %w", err)
	}
	if !utf8.ValidString(r.SecretKey) { // JSON would replace the bytes
		return cli.Usagef("--secret-key-file: the secret key is not valid UTF-8")
	}
	if err := access.CheckPair(r.AccessKey, r.SecretKey); err != nil {
		return cli.Usagef("%w", err)
	}
	key, err := c.Conn.CreateKey(c.Context(), r)
	if err == nil && access.IsWeakSecret(r.SecretKey) {
		c.Notef("warning: the secret key is short, so it may be guessed from a presigned URL; replace this key soon")
	}
	outcome := "adopted"
	if key.Unchanged {
		outcome = "unchanged: the cluster has"
	}
	return c.Result(key, err, "%s the access key %s as the key %s of %s (expires: %s)\n", outcome, key.AccessKey,
		key.Name, access.Binding(cli.Text(key.Tenant)), formatExpiry(key.ExpiresAt))
}

// readSecret returns the content of --secret-key-file without one line ending. Spaces may belong to the secret.
func (p *pairFlags) readSecret(c *cli.Call) (string, error) {
	in := c.Stdin
	if p.secretFile != "-" {
		file, err := os.Open(p.secretFile)
		if err != nil {
			return "", err
		}
		defer file.Close()
		in = file
	}
	text, err := io.ReadAll(io.LimitReader(in, maxSecretFileBytes))
	return strings.TrimSuffix(strings.TrimSuffix(string(text), "\n"), "\r"), err
}
