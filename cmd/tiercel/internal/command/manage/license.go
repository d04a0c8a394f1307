package manage

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"tiercel/cluster/license"
	"tiercel/cluster/license/signed"
	"tiercel/cluster/model"
	"tiercel/cluster/warning"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
	"tiercel/internal/version"
)

func licenseCommand() *cli.Command {
	return cli.Group(&cli.Command{
		Use:   "license",
		Short: "Show and install the licence of the cluster; issue and verify licences",
		Long: `A licence is a short signed text. It is checked offline, against the public key that
the program was built with (make build LICENSE_KEY=…). A program that was built
without one accepts only development licences, which anyone can issue, so you can
try every level:

` + license.Markdown() + `
When a licence expires, the present nodes keep their copies, repair and failover. No
node can join, rebalancing stops, and new uses of licensed features are refused.`,
		Example: `  tiercel license issue --level professional > license.txt
  tiercel license verify license.txt
  tiercel license install license.txt
  tiercel license show`,
	}, issueLicenseCommand(), verifyLicenseCommand(), showLicenseCommand(), installLicenseCommand(),
		keygenCommand())
}

func verifyLicenseCommand() *cli.Command {
	return cli.Local(&cli.Command{
		Use:   "verify FILE",
		Short: "Check a licence without a server",
		Long: "Checks the signature against the key of this program, and whether it is valid now. " +
			"FILE - is standard input.",
		Example: "  tiercel license verify license.txt",
	}, func(c *cli.Call) error {
		text, err := readLicense(c, c.Args[0])
		if err != nil {
			return err
		}
		keys, err := signed.KeysOf(version.LicenseKey)
		if err != nil {
			return err
		}
		l, err := keys.Verify(text)
		if err != nil {
			return err
		}
		now := time.Now()
		if err := l.CheckValid(now, ""); err != nil {
			return err
		}
		// There is no cluster here, so the number of workers is 0.
		info := license.Describe(l.Facts(), 0, now)
		shown := api.License{
			Level: info.Level, State: info.State, ID: &l.ID, Customer: &l.Customer, Key: &l.Key,
			IssuedAt: new(api.Timestamp(l.Issued.Format(time.RFC3339))), Development: l.Development,
			ExpiresAt: new(api.Timestamp(l.Expires.Format(time.RFC3339))),
			Warnings:  append([]string{}, warning.Texts(info.Warnings)...),
		}
		if info.MaxWorkers > 0 {
			shown.MaxWorkers = new(int64(info.MaxWorkers))
		}
		// The JSON omits the fields that describe a cluster.
		doc := map[string]any{
			"level": shown.Level, "state": shown.State, "id": l.ID, "customer": l.Customer, "issued_at": shown.IssuedAt,
			"expires_at": shown.ExpiresAt, "development": l.Development, "key": l.Key,
			"max_workers": shown.MaxWorkers, "warnings": shown.Warnings,
		}
		if l.Cluster != "" {
			shown.Cluster = &l.Cluster
			doc["cluster"] = l.Cluster
		}
		return c.Result(doc, nil, "%s", licenseTable(&shown, false))
	})
}

func showLicenseCommand() *cli.Command {
	return cli.Client(&cli.Command{
		Use:   "show",
		Short: "Show the licence of the cluster and what it allows",
		Long: "Shows level, end and limits of the licence in force, the features it has, and what is near its " +
			"limit.",
		Example: "  tiercel license show\n  tiercel license show --output json | jq .features",
	}, func(c *cli.Call) error {
		l, err := c.Conn.License(c.KeepRaw())
		return printLicense(c, l, err)
	})
}

func installLicenseCommand() *cli.Command {
	return cli.Client(&cli.Command{
		Use:   "install FILE",
		Short: "Install a licence in the cluster",
		Long: `The master verifies the licence, which then applies to the whole cluster. A lower level may
be installed, too; existing workers and data stay. FILE - is standard input.`,
		Example: "  tiercel license install license.txt\n  tiercel license issue --level standard | tiercel license " +
			"install -",
	}, func(c *cli.Call) error {
		text, err := readLicense(c, c.Args[0])
		if err != nil {
			return err
		}
		l, err := c.Conn.InstallLicense(c.KeepRaw(), []byte(text))
		return printLicense(c, l, err)
	})
}

func keygenCommand() *cli.Command {
	var out string
	cmd := cli.Plain(&cli.Command{
		Use:   "keygen --out FILE",
		Short: "Create a key pair for signing licences",
		Long: `Writes the private key to FILE, which must not exist, and prints the public key: build
with make build LICENSE_KEY=<public key>, and sign with 'tiercel license issue --key FILE'.`,
		Example: "  tiercel license keygen --out release.key",
	}, func(c *cli.Call) error {
		if out == "" {
			return cli.Usagef("--out FILE is missing")
		}
		public, private, err := ed25519.GenerateKey(rand.Reader)
		if err != nil {
			return err
		}
		der, err := x509.MarshalPKCS8PrivateKey(private)
		if err != nil {
			return err
		}
		f, err := os.OpenFile(out, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
		if err != nil {
			return model.Errorf(model.CodeConflict, "make a key pair", "%s cannot be made: %w", out, err)
		}
		if err := errors.Join(pem.Encode(f, &pem.Block{Type: pemPrivate, Bytes: der}), f.Sync(),
			f.Close()); err != nil {
			return model.Errorf(model.CodeUnavailable, "make a key pair", "%s cannot be written: %w", out, err)
		}
		return c.Printf("%s\n", base64.StdEncoding.EncodeToString(public))
	})
	cmd.Flags().StringVar(&out, "out", "", "`FILE` for the private key")
	return cmd
}

const (
	pemPrivate  = "PRIVATE KEY"
	maxKeyBytes = 16 << 10
)

func readPrivateKey(file string) (ed25519.PrivateKey, error) {
	const op = "read the private key"
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, model.Errorf(model.CodeInvalidArgument, op, "--key %s cannot be read: %w", file, err)
	}
	if block, _ := pem.Decode(text); block != nil && block.Type == pemPrivate && len(text) <= maxKeyBytes {
		if key, err := x509.ParsePKCS8PrivateKey(block.Bytes); err == nil {
			if own, ok := key.(ed25519.PrivateKey); ok {
				return own, nil
			}
		}
	}
	return nil, model.Errorf(model.CodeInvalidArgument, op,
		"--key %s holds no Ed25519 private key in PEM; 'tiercel license keygen' makes one", file)
}

// readLicense reads a licence from a file, or from standard input for -.
func readLicense(c *cli.Call, file string) (string, error) {
	in := c.Stdin
	if file != "-" {
		f, err := os.Open(file)
		if err != nil {
			return "", model.Errorf(model.CodeInvalidArgument, "read the licence", "%s cannot be read: %w", file, err)
		}
		defer func() { _ = f.Close() }() // it was only read
		in = f
	}
	text, err := io.ReadAll(io.LimitReader(in, signed.MaxTextBytes+1))
	if err != nil {
		return "", model.Errorf(model.CodeInvalidArgument, "read the licence", "%s cannot be read: %w", file, err)
	}
	if len(text) > signed.MaxTextBytes {
		has := fmt.Sprintf("more than %d bytes", signed.MaxTextBytes)
		if info, err := os.Stat(file); err == nil && file != "-" {
			has = fmt.Sprintf("%d bytes", info.Size())
		}
		return "", model.Errorf(model.CodeInvalidArgument, "read the licence",
			"%s has %s; a licence has at most %d", file, has, signed.MaxTextBytes)
	}
	return string(text), nil
}
