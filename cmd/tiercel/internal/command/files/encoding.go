package files

import (
	"fmt"
	"strings"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
)

func encodingCommand() *cli.Command {
	return cli.Tenant(&cli.Command{
		Use:   "encoding",
		Short: "Erasure-code, compress or encrypt files by prefix",
		Long: `Shows the encoding rules of a tenant. A rule says how the files with a prefix are stored.
The rule with the longest prefix applies as a whole. Without a rule, files are replicated.`,
		Example: "  tiercel storage encoding set /models --erasure 4+2 --compress\n  tiercel storage encoding",
	}, listEncoding, setEncodingCommand(), removeEncodingCommand(), cli.Tenant(&cli.Command{
		Use:     "ls [PREFIX]",
		Short:   "List the encoding rules",
		Long:    "Lists all rules of the tenant, or those at and below PREFIX.\n\n" + prefixHelp,
		Example: "  tiercel storage encoding ls\n  tiercel storage encoding ls /models",
	}, listEncoding))
}

func listEncoding(c *cli.Call) (err error) {
	prefix := "/"
	if len(c.Args) > 0 {
		if prefix, err = rulePrefix(c.Args[0]); err != nil {
			return err
		}
	}
	list, err := c.Conn.Encoding(c.Context(), prefix)
	if err != nil || c.JSON || len(list.Rules) == 0 {
		return c.Result(list, err,
			"The tenant %s has no encoding rules under %s; see 'tiercel storage encoding set --help'.\n",
			list.Tenant, prefixArgument(prefix))
	}
	for row, rule := range cli.Table(c, "TENANT\tPREFIX\tSTORED AS", list.Rules) {
		row(list.Tenant, prefixArgument(rule.Prefix), cli.EncodingText(rule))
	}
	return nil
}

func setEncodingCommand() *cli.Command {
	var rule api.EncodingRule
	var dryRun bool
	cmd := cli.Tenant(&cli.Command{
		Use:   "set PREFIX",
		Short: "Create or replace the encoding rule of a prefix",
		Long: `Replaces the whole rule of PREFIX. It inherits nothing from rules with a shorter prefix.
Rules with a longer prefix stay and override it; the command names those that differ.

The scheme K+M needs K+M hosts, survives the loss of M, and stores (K+M)/K bytes for each
byte. Small files stay replicated. Existing files are converted to the scheme in the
background. Compression and encryption apply to new files, not to renamed ones.

With --per-host N, a host holds up to N fragments, each on its own disk. So 4+2 with
--per-host 2 fits on three hosts, but survives only one lost host or two lost disks.

` + prefixHelp,
		Example: `  tiercel storage encoding set /models --erasure 4+2 --compress --dry-run
  tiercel storage encoding set /datasets --erasure 4+2 --per-host 2
  tiercel storage encoding set / --encrypt
  tiercel storage encoding set /models/hot --erasure none`,
	}, func(c *cli.Call) error { return setEncoding(c, rule, dryRun) })
	flags := cmd.Flags()
	flags.StringVar(&rule.Erasure, "erasure", "", "erasure-code with this `SCHEME`, such as 4+2; none: use replicas")
	flags.IntVar(&rule.PerHost, "per-host", 0, "with --erasure: allow up to `N` fragments on one host (default 1)")
	flags.BoolVar(&rule.Compress, "compress", false, "compress tensors and text")
	flags.BoolVar(&rule.Encrypt, "encrypt", false, "encrypt with a key from the servers' keyring")
	flags.StringVar(&rule.KeyName, "key-name", "", "with --encrypt: use the key with this `NAME`")
	flags.BoolVar(&dryRun, "dry-run", false, "only check the rule, and estimate the saving from a sample")
	cli.CompleteFlag(cmd, "erasure", "4+2", "none")
	return cmd
}

func setEncoding(c *cli.Call, rule api.EncodingRule, dryRun bool) (err error) {
	scheme, bad := model.ParseScheme(rule.Erasure)
	switch {
	case rule.KeyName != "" && !rule.Encrypt:
		return cli.Usagef("--key-name needs --encrypt")
	// No flag was given. This must precede the next case: "none" also leaves an empty rule, but one that is meant to
	// exempt the prefix from a rule above it.
	case rule == api.EncodingRule{}:
		return cli.Usagef("give --erasure, --compress or --encrypt; '--erasure none' alone stores plain replicas")
	case rule.Erasure == "none":
		rule.Erasure = ""
	case rule.Erasure != "" && bad != nil:
		return cli.Usagef("--erasure: %s", tiercel.Message(bad))
	}
	if rule.PerHost != 0 {
		if rule.Erasure == "" {
			return cli.Usagef("--per-host needs a scheme, such as --erasure 4+2")
		}
		if scheme, err = scheme.WithPerHost(rule.PerHost); err != nil {
			return cli.Usagef("--per-host: %s", cli.Reason(err))
		}
	}
	if rule.Prefix, err = rulePrefix(c.Args[0]); err != nil {
		return err
	}
	// All rules are fetched, because the one that applies now may have a shorter prefix.
	old, err := c.Conn.Encoding(c.Context(), "")
	if err != nil {
		return err
	}
	summary := changeText(rule.Prefix, applyingRule(old, rule.Prefix), rule) + perHostText(scheme)
	if dryRun {
		estimate, err := c.Conn.EncodingEstimate(c.Context(), rule)
		return c.Result(estimate, err, "%s%s%s", summary, overridesText(old, rule), estimateTable(estimate))
	}
	rules, err := c.Conn.SetEncoding(c.Context(), rule)
	return c.Result(rules, err, "%s%s", summary, overridesText(rules, rule))
}

func removeEncodingCommand() *cli.Command {
	var dryRun bool
	cmd := cli.Tenant(&cli.Command{
		Use:   "rm PREFIX",
		Short: "Remove the encoding rule of a prefix",
		Long: `Removes the rule of PREFIX. The rule with the next shorter prefix then applies. Erasure-coded
files may be converted back to replicas, which need more space: try --dry-run first. Existing
files stay compressed and encrypted.

` + prefixHelp,
		Example: "  tiercel storage encoding rm /models --dry-run",
	}, func(c *cli.Call) error {
		prefix, err := rulePrefix(c.Args[0])
		if err != nil {
			return err
		}
		rules, err := c.Conn.Encoding(c.Context(), "")
		if err != nil {
			return err
		}
		old := applyingRule(rules, prefix)
		// Without its last byte, the prefix no longer matches its own rule. That finds the rule that applies
		// afterwards.
		summary := changeText(prefix, old, applyingRule(rules, prefix[:len(prefix)-1]))
		if dryRun {
			estimate, err := c.Conn.RemoveEncodingEstimate(c.Context(), prefix)
			return c.Result(estimate, err, "%s%s", summary, estimateTable(estimate))
		}
		return c.Result(old, c.Conn.RemoveEncoding(c.Context(), prefix), "removed the rule\n%s", summary)
	})
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only estimate the disk space under the remaining rules")
	return cmd
}

// applyingRule returns the rule with the longest prefix of a path, or the zero rule. It relies on the list being sorted
// by prefix, so that the last match is the longest.
func applyingRule(list api.EncodingRules, path string) (rule api.EncodingRule) {
	for _, r := range list.Rules {
		if strings.HasPrefix(path, r.Prefix) {
			rule = r
		}
	}
	return rule
}

// changeText says what it means for a prefix that one rule applies in place of another.
func changeText(prefix string, old, rule api.EncodingRule) string {
	text := fmt.Sprintf("%s: %s (before: %s)\n", prefixArgument(prefix), cli.EncodingText(rule), cli.EncodingText(old))
	if scheme := cli.Scheme(rule.Erasure, rule.PerHost); scheme != cli.Scheme(old.Erasure, old.PerHost) {
		text += "Existing large files are converted to " + scheme + "; see 'tiercel jobs'.\n"
	}
	if (rule.Compress && !old.Compress) || (rule.Encrypt && !old.Encrypt) {
		text += "Compression and encryption apply only to new files, until 'tiercel security keyring rewrite'.\n"
	}
	if old.Encrypt && !rule.Encrypt {
		text += "warning: new files with this prefix are no longer encrypted\n"
	}
	return text
}

// perHostText says what a scheme survives if its fragments may share hosts. Otherwise it is empty.
func perHostText(s model.Scheme) string {
	if s.PerHost() == 1 {
		return ""
	}
	// A lost host takes up to PerHost fragments with it, and Parity fragments may be lost.
	hosts := s.Parity() / s.PerHost()
	text := fmt.Sprintf("these files survive the loss of %s or %s", cli.Count(hosts, "host"),
		cli.Count(s.Parity(), "disk"))
	if hosts < 2 {
		return "warning: " + text + ", which is less than tier 1's default of 2 hosts\n"
	}
	return "note: " + text + "\n"
}

// overridesText names the rules with a longer prefix that store files differently from a new rule.
func overridesText(list api.EncodingRules, rule api.EncodingRule) (text string) {
	for _, r := range list.Rules {
		stored := cli.EncodingText(r)
		if r.Prefix == rule.Prefix || !strings.HasPrefix(r.Prefix, rule.Prefix) || stored == cli.EncodingText(rule) {
			continue
		}
		level := "note"
		switch {
		case rule.Encrypt && !r.Encrypt:
			level = "warning"
			stored += ", not encrypted"
		case rule.Encrypt && r.KeyName != rule.KeyName:
			level = "warning"
			stored += " (another key)"
		}
		text += fmt.Sprintf("%s: %s has its own rule, which overrides this one: %s\n", level, prefixArgument(r.Prefix),
			stored)
	}
	return text
}

func estimateTable(e api.EncodingEstimate) string {
	var b strings.Builder
	row := cli.RowPrinter(&b, 10)
	more := ""
	if e.Partial {
		more = "; further files were not counted"
	}
	row("content", "%s in %s%s", cli.Bytes(e.ContentBytes), cli.Count(e.Files, "file"), more)
	if e.DiskBytes > 0 {
		row("on disk", "about %s now, %s if written after this change", cli.Bytes(e.DiskBytes),
			cli.Bytes(e.DiskBytesAfter))
		name := "saving"
		bytes := e.SavedBytes
		if bytes < 0 {
			name = "growth"
			bytes = -bytes
		}
		row(name, "%s (%.0f%%)", cli.Bytes(bytes), 100*float64(bytes)/float64(e.DiskBytes))
	}
	return b.String() + "Dry run: nothing was changed.\n"
}
