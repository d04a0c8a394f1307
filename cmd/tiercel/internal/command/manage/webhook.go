package manage

import (
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
)

func webhookCommand() *cli.Command {
	return cli.Tenant(&cli.Command{
		Use:   "webhook",
		Short: "List, create and remove webhooks, which send changes to HTTP receivers",
		Long: `Lists the webhooks of a tenant, with the lag and the last error of each subscription. A
webhook gets each change at least once, in order, and signed by the Standard Webhooks scheme.
Only an admin of the cluster can manage webhooks.`,
		Example: "  tiercel storage webhook --tenant acme",
	}, func(c *cli.Call) error {
		all, err := c.Conn.Webhooks(c.KeepRaw())
		return c.ShowRaw(err, func() { printWebhooks(c, all.Webhooks...) })
	}, setWebhookCommand(), removeWebhookCommand())
}

func setWebhookCommand() *cli.Command {
	var r api.WebhookRequest
	var prefix, caFile, secretFile string
	cmd := cli.Writes(cli.Tenant(&cli.Command{
		Use:   "set NAME",
		Short: "Create a webhook, or change it",
		Long: `With --prefix, the webhook gets the changes of that directory from now on. A feed is created
if none contains it. Without a prefix, it gets only the events of buckets that select it.

A new webhook gets a random secret, which is printed only once. For an existing one, each
setting that you omit stays as it is; an empty --prefix or --ca removes that setting.`,
		Example: `  tiercel storage webhook set indexer --url https://indexer.example/tiercel --prefix /docs/
  tiercel storage webhook set indexer --rotate-secret`,
	}, func(c *cli.Call) error {
		r.Name = c.Arg()
		if c.Changed("prefix") {
			r.Prefix = &prefix
		}
		ca, err := readWebhookFile(c, "ca", caFile)
		if err != nil {
			return err
		}
		if c.Changed("ca") {
			r.CAPEM = &ca
		}
		secret, err := readWebhookFile(c, "secret-file", secretFile)
		if err != nil {
			return err
		}
		r.Secret = strings.TrimSpace(secret)
		hook, err := c.Conn.SetWebhook(c.KeepRaw(), r)
		return c.ShowRaw(err, func() {
			printWebhooks(c, hook)
			if hook.Secret != "" {
				fmt.Fprintf(c, "\nThe receiver verifies signatures with this secret. It is not shown again.\n%s\n",
					hook.Secret)
			}
		})
	}))
	flags := cmd.Flags()
	flags.StringVar(&r.URL, "url", "", "the `URL` of the receiver")
	flags.StringVar(&prefix, "prefix", "", "send the changes of this `DIRECTORY`")
	flags.StringVar(&caFile, "ca", "", "trust only the certificates in this `FILE` for the receiver")
	flags.StringVar(&secretFile, "secret-file", "", "sign with the whsec_ secret in this `FILE`; - is standard input")
	flags.BoolVar(&r.RotateSecret, "rotate-secret", false, "replace the secret by a random one")
	return cmd
}

// readWebhookFile returns the content of the file that a flag names, or "" if it names none.
func readWebhookFile(c *cli.Call, flag, path string) (string, error) {
	var text []byte
	var err error
	switch path {
	case "":
		return "", nil
	case "-":
		text, err = io.ReadAll(c.Stdin)
	default:
		text, err = os.ReadFile(path)
	}
	if err != nil {
		return "", cli.Usagef("--%s: %w", flag, err)
	}
	if strings.TrimSpace(string(text)) == "" {
		return "", cli.Usagef("--%s: %s is empty", flag, path)
	}
	return string(text), nil
}

func removeWebhookCommand() *cli.Command {
	return cli.Writes(cli.Tenant(&cli.Command{
		Use:   "rm NAME",
		Short: "Remove a webhook",
		Long: `Removes a webhook, also from the notification configurations of buckets. Changes that it has
not received yet are not sent. Its feed stays.`,
		Example: "  tiercel storage webhook rm indexer",
	}, func(c *cli.Call) error {
		err := c.Conn.RemoveWebhook(c.Context(), c.Arg())
		return c.Result(map[string]string{"removed": c.Arg()}, err, "removed the webhook %s\n", c.Arg())
	}))
}

// printWebhooks prints a row for each subscription, and for each webhook that has none.
func printWebhooks(out io.Writer, hooks ...api.Webhook) {
	for row, hook := range cli.Table(out, "NAME\tURL\tSOURCE\tLAG\tSTATE", hooks) {
		if len(hook.Subscriptions) == 0 {
			row(hook.Name, hook.URL, "-", "-", "unused")
		}
		for _, s := range hook.Subscriptions {
			source := s.Prefix
			if s.Bucket != "" {
				source = "bucket " + s.Bucket
			}
			lag := "none"
			if s.LagChanges > 0 {
				lag = cli.Count(s.LagChanges, "change") + ", " + cli.Seconds(s.LagSeconds)
			}
			state := "ok"
			if s.Error != "" {
				state = "failing since " + s.FailingSince.Format(time.RFC3339) + ": " + s.Error
			}
			if !s.GapAt.IsZero() {
				state += "; missed changes before " + s.GapAt.Format(time.RFC3339)
			}
			row(hook.Name, hook.URL, source, lag, state)
		}
	}
}
