package manage

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"time"

	"tiercel/cluster/license"
	"tiercel/cluster/license/signed"
	"tiercel/cmd/tiercel/internal/cli"
)

// issuing holds the flags of 'license issue'.
type issuing struct {
	licence        signed.Licence
	level, keyFile string
	from, end      string
	valid          time.Duration
}

func issueLicenseCommand() *cli.Command {
	var i issuing
	cmd := cli.Plain(&cli.Command{
		Use:   "issue --level LEVEL",
		Short: "Sign a licence and print it",
		Long: `Signs with --key, a private key that 'tiercel license keygen' made, or without it with the
publicly known development key. It works offline. The licence goes to standard
output; its period of validity goes to standard error.

A licence expires at the time in its 'expires' field. --expires with a time such as
2027-01-31T12:00:00Z sets that time. A date such as 2027-01-31 is the last valid day:
the licence is valid through 2027-01-31T23:59:59Z and expires at 2027-02-01T00:00:00Z.
Dates are in UTC.`,
		Example: `  tiercel license issue --level enterprise > license.txt
  tiercel license issue --level standard --valid-for 1h
  tiercel license issue --level professional --customer "Example GmbH" --id 2026-0042 --expires 2027-12-31 --key release.key`,
	}, func(c *cli.Call) error {
		text, err := i.sign(time.Now(), c.Changed("valid-for"))
		if err != nil {
			return err
		}
		l := &i.licence
		fmt.Fprintf(c.Stderr, "the licence %s (%s) is valid from %s through %s\n", l.ID, l.Level,
			l.Issued.Format(time.RFC3339), lastMoment(l.Expires))
		return c.Printf("%s", text)
	})
	flags := cmd.Flags()
	flags.StringVar(&i.level, "level", "", "`LEVEL`, which must be given: "+cli.List(license.Levels[:], "or"))
	flags.StringVar(&i.licence.Customer, "customer", "nobody: for development only", "`NAME` of the customer")
	flags.StringVar(&i.licence.ID, "id", "", "`ID` of the licence (default: a new one)")
	flags.StringVar(&i.from, "valid-from", "", "`TIME` at which it becomes valid, or DATE: midnight UTC (default: "+
		"now); the licence with the later time counts as newer")
	flags.DurationVar(&i.valid, "valid-for", 365*24*time.Hour, "`DURATION` for which it is valid, such as 720h")
	flags.StringVar(&i.end, "expires", "",
		"`TIME` at which it expires, or DATE: the last day, through its last second in UTC; instead of --valid-for")
	flags.Uint64Var(&i.licence.MaxWorkers, "max-workers", 0, "allow at most `N` data workers, if the level allows more")
	flags.StringVar(&i.licence.Cluster, "cluster", "", "`ID` of the only cluster that may use it")
	flags.StringVar(&i.keyFile, "key", "", "`FILE` with the private key (default: the development key)")
	return cmd
}

// sign fills the licence in and signs it.
func (i *issuing) sign(now time.Time, validGiven bool) (string, error) {
	l := &i.licence
	switch {
	case i.level == "":
		return "", cli.Usagef("--level LEVEL is missing: %s", cli.List(license.Levels[:], "or"))
	case i.end != "" && validGiven:
		return "", cli.Usagef("--expires and --valid-for both set the expiry; give one of them")
	}
	var err error
	l.Level = license.Level(i.level)
	l.Issued = now
	if i.from != "" {
		if l.Issued, err = readMoment("--valid-from", i.from, 0); err != nil {
			return "", err
		}
	}
	l.Issued = l.Issued.UTC().Truncate(time.Second)
	l.Expires = l.Issued.Add(i.valid)
	if i.end != "" {
		// A date is the last valid day, so the licence expires at the next midnight.
		if l.Expires, err = readMoment("--expires", i.end, 1); err != nil {
			return "", err
		}
	}
	l.Expires = l.Expires.UTC().Truncate(time.Second)
	// MaxWorkers returns the lower of the flag and the level's limit. So they differ if the flag would have no effect.
	if most := license.Of(l.Facts()).MaxWorkers(); l.MaxWorkers > 0 && most != l.MaxWorkers {
		return "", cli.Usagef("--max-workers %d is not below the limit of the level %s", l.MaxWorkers, i.level)
	}
	key := signed.DevelopmentKey()
	if i.keyFile != "" {
		if key, err = readPrivateKey(i.keyFile); err != nil {
			return "", err
		}
	}
	if l.ID == "" {
		l.ID = newLicenseID(i.level)
	}
	text, err := signed.Issue(*l, key)
	if err != nil {
		return "", cli.Usage(errors.New(cli.Reason(err))) // the operation would misleadingly say "verify licence"
	}
	return text, nil
}

// readMoment parses a time, or a date. A date means midnight UTC, plus days.
func readMoment(flag, text string, days int) (time.Time, error) {
	if day, err := time.Parse(time.DateOnly, text); err == nil {
		return day.AddDate(0, 0, days), nil
	}
	t, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return t, cli.Usagef("%s %q is not a time such as 2027-12-31T00:00:00Z, nor a date such as 2027-12-31", flag,
			text)
	}
	return t, nil
}

// lastMoment formats the last second before a licence expires.
func lastMoment(expires time.Time) string {
	return expires.Add(-time.Second).UTC().Format(time.RFC3339)
}

func newLicenseID(level string) string {
	var b [6]byte
	_, _ = rand.Read(b[:]) // it never fails
	return level + "-" + hex.EncodeToString(b[:])
}
